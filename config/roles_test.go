package config

import (
	"maps"
	"testing"
)

func TestEveryHonouredKeyHasARole(t *testing.T) {
	for name, key := range staticIndex {
		if _, found := matchRole(name); !found && key.Support == honoured {
			t.Errorf("%s matches none of rolePatterns", name)
		}
	}
}

func TestSharedSettingsHoldNoSecret(t *testing.T) {
	c := Config{Static: map[string]string{
		"log.retention.hours": " 24", "log.cleanup.policy": "compact, delete", "klamm.policy.topic.names": "a.*", "super.users": "",
		"delegation.token.secret.key": "secret", "klamm.remote.url": "s3://a:secret@b", "ssl.key.password": "secret", "plugin.key": "secret", "log.dirs": "/a",
	}}
	want := map[string]string{
		"log.retention.hours": "24", "log.cleanup.policy": "compact,delete", "klamm.policy.topic.names": "a.*", "super.users": "",
		"delegation.token.secret.key": "set", "klamm.remote.url": "set",
	}
	if got := c.Shared(); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
