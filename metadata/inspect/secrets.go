package inspect

import (
	"bytes"
	"iter"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
)

// placeholder is the value that metadata.Redacted gives a config.
const placeholder = "(redacted)"

// Secrets counts an image's SCRAM credentials and secret broker configs.
type Secrets struct {
	// Present have their values. Missing have placeholders, because a broker has sent them or
	// because a snapshot was saved without them.
	Present, Missing int
}

// CountSecrets counts the secrets of an image. Its digest equals that on the nodes only if none
// is missing.
func CountSecrets(img *metadata.Image) (count Secrets) {
	for rec := range possibleSecrets(img) {
		if lacksSecret(rec) {
			count.Missing++
		} else if metadata.Redacted(rec) != rec {
			count.Present++
		}
	}
	return count
}

// WithoutSecrets returns an image as a broker would send it.
func WithoutSecrets(img *metadata.Image) (*metadata.Image, error) {
	delta := metadata.NewDelta(img)
	for rec := range possibleSecrets(img) {
		if err := delta.Replay(metadata.Redacted(rec)); err != nil {
			return nil, err
		}
	}
	return delta.Apply(img.Offset(), img.Epoch(), img.TimestampMs()), nil
}

// possibleSecrets returns the records that metadata.Redacted may change.
func possibleSecrets(img *metadata.Image) iter.Seq[record.Record] {
	return func(yield func(record.Record) bool) {
		for c := range img.ScramCredentials() {
			if !yield(c) {
				return
			}
		}
		for res := range img.ConfigResources() {
			if res.Type != metadata.ResourceBroker {
				continue
			}
			for key, value := range img.Configs(res) {
				if !yield(&record.Config{ResourceType: res.Type, ResourceName: res.Name, Name: key, Value: &value}) {
					return
				}
			}
		}
	}
}

// lacksSecret reports whether a record of possibleSecrets holds a placeholder. It ignores a
// config's key, because a broker of another release may consider other keys secret.
func lacksSecret(rec record.Record) bool {
	if c, ok := rec.(*record.Config); ok {
		return *c.Value == placeholder
	}
	c := rec.(*record.UserScramCredential)
	return bytes.Equal(c.StoredKey, metadata.Redacted(c).(*record.UserScramCredential).StoredKey)
}
