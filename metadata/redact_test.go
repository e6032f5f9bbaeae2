package metadata

import (
	"testing"

	"github.com/klamm/klamm/metadata/record"
)

// A printed record does not contain its secrets (regression B179).
func TestRedacted(t *testing.T) {
	value := "s3cret"
	for _, tc := range []struct {
		rec  record.Record
		want string
	}{
		{&record.Config{ResourceType: ResourceBroker, ResourceName: "1", Name: "ssl.keystore.password", Value: &value}, redacted},
		{&record.Config{ResourceType: ResourceBroker, Name: "listener.name.x.ssl.keystore.password", Value: &value}, redacted},
		{&record.Config{ResourceType: ResourceBroker, Name: "listener.name.x.plain.sasl.jaas.config", Value: &value}, redacted},
		{&record.Config{ResourceType: ResourceBroker, Name: "some.plugin.key", Value: &value}, redacted},
		{&record.Config{ResourceType: ResourceBroker, Name: "log.cleaner.threads", Value: &value}, value},
		{&record.Config{ResourceType: ResourceTopic, ResourceName: "t", Name: "retention.ms", Value: &value}, value},
	} {
		before := tc.rec.(*record.Config)
		after := Redacted(tc.rec).(*record.Config)
		if *after.Value != tc.want || after.Name != before.Name || *before.Value != value {
			t.Errorf("%s is shown as %s, want %s", before.Name, *after.Value, tc.want)
		}
	}
}

func TestURLsWithSecretsAreRedacted(t *testing.T) {
	for value, want := range map[string]string{
		"https://u:ab/s3cret@host/keys":  redacted,
		"https://host/keys?token=s3cret": redacted,
		"https://host/keys":              "https://host/keys",
	} {
		rec := &record.Config{ResourceType: ResourceBroker, Name: "listener.name.x.sasl.oauthbearer.jwks.endpoint.url", Value: &value}
		if got := *Redacted(rec).(*record.Config).Value; got != want {
			t.Errorf("%s is shown as %s, want %s", value, got, want)
		}
	}
}
