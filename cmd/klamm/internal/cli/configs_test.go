package cli

import (
	"testing"

	"github.com/klamm/klamm/admin"
)

func TestTextOfAConfigChangeHidesTheSecretsOfURLs(t *testing.T) {
	const key, hidden = "sasl.oauthbearer.jwks.endpoint.url", "http://[hidden]@host"
	broker := admin.BrokerResource(1)
	old := admin.ConfigEntry{Name: key, Value: new("http://u:OLD@host"), Source: broker.OwnSource()}
	for want, c := range map[string]admin.ConfigChange{
		hidden + " (replaced)": {ConfigEntry: old, NewValue: new("http://u:NEW@host")},
		hidden:                 {ConfigEntry: old, NewValue: old.Value},
		"(default)":            {ConfigEntry: old, Unset: true},
	} {
		if got := configChange(broker, c); got.Old != hidden || got.New != want {
			t.Errorf("got %+v, want %s -> %s", got, hidden, want)
		}
	}
}
