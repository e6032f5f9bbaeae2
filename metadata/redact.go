package metadata

import (
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/urlsecret"
	"github.com/klamm/klamm/metadata/record"
)

// redacted is Kafka's placeholder for a secret.
const redacted = "(redacted)"

// redactedBytes prints as REDACTED, because records print their bytes in base64.
const redactedBytes = "\x44\x40\xc0\x09\x31\x03"

// Redacted returns a record without its secrets, or rec itself if it has none. They
// are passwords and URLs with credentials or a query in broker configs, the values of unknown broker
// keys, and the salt and keys of a SCRAM credential, with which passwords can be guessed offline.
func Redacted(rec record.Record) record.Record {
	switch r := rec.(type) {
	case *record.Config:
		if r.Value != nil && isSecret(r) {
			hidden := *r
			hidden.Value = new(redacted)
			return &hidden
		}
	case *record.UserScramCredential:
		hidden := *r
		hidden.Salt, hidden.StoredKey, hidden.ServerKey = []byte(redactedBytes), []byte(redactedBytes), []byte(redactedBytes)
		return &hidden
	}
	return rec
}

func isSecret(r *record.Config) bool {
	if r.ResourceType != ResourceBroker {
		return false
	}
	key, ok := config.DynamicKey(r.Name)
	return !ok || key.Sensitive() || urlsecret.HideInConfig(r.Name, *r.Value) != *r.Value
}
