package backend

import (
	"testing"

	"github.com/klamm/klamm/config"
)

func TestSourceSharesWhatItDoesNotReplace(t *testing.T) {
	remote := config.Remote{URL: "s3://a", SourceURL: "s3://b", Endpoint: "https://own", Region: "r", AccessKeyID: "id", SecretAccessKey: "s", CAFile: "ca"}
	for name, c := range map[string]struct {
		set  map[string]string
		want Config
	}{
		"nothing": {nil, Config{Endpoint: "https://own", Region: "r", AccessKeyID: "id", SecretAccessKey: "s", CAFile: "ca", Addressing: "virtual"}},
		"region and keys": {
			map[string]string{"region": "r2", "access.key.id": "id2", "secret.access.key": "s2"},
			Config{Endpoint: "https://own", Region: "r2", AccessKeyID: "id2", SecretAccessKey: "s2", CAFile: "ca", Addressing: "virtual"},
		},
		"endpoint": {map[string]string{"endpoint": "http://other"}, Config{Endpoint: "http://other", AccessKeyID: "id", SecretAccessKey: "s"}},
		"endpoint and its settings": {
			map[string]string{"endpoint": "https://other", "ca.file": "ca2", "addressing": "path"},
			Config{Endpoint: "https://other", AccessKeyID: "id", SecretAccessKey: "s", CAFile: "ca2", Addressing: "path"},
		},
	} {
		static := map[string]string{config.S3AddressingKey: "virtual", config.S3EncryptionKey: "aws:kms", config.S3KMSKey: "k"}
		for key, value := range c.set {
			static["klamm.remote.source.s3."+key] = value
		}
		got := SettingsOf(&config.Config{Remote: remote, Static: static})
		c.want.URL, c.want.IsSource = "s3://b", true
		if got.Source != c.want || got.Own.Encryption != "aws:kms" || got.Own.KMSKey != "k" || got.Own.Addressing != "virtual" {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}
