package decode

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/admin"
)

// lookupTimeout limits how long a write without a schema waits for the registry.
const lookupTimeout = 2 * time.Second

// TopicSchemas names the schemas that a topic's keys and values are expected to have, such as
// "the subject orders-value". A name is empty if the decoder knows of no schema.
func (d *Decoder) TopicSchemas(ctx context.Context, topic string) (key, value string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	var lookups errgroup.Group
	lookUp := func(local *schema, subject string, name *string) {
		switch {
		case local != nil:
			*name = "the message type " + local.name
		case d.registry != nil:
			lookups.Go(func() error {
				_, err := d.registry.idOf(ctx, subject, latestVersion)
				if err == nil {
					*name = "the subject " + subject
				} else if !errors.Is(err, errMissing) {
					return fmt.Errorf("read the subject %q from the registry: %w", subject, err)
				}
				return nil
			})
		}
	}
	local := d.localTypesOf(topic)
	lookUp(local.key, topic+"-key", &key)
	lookUp(local.value, topic+"-value", &value)
	err := lookups.Wait()
	return key, value, err
}

// EncodeRecord encodes the JSON of a record's key, its value or both by the schemas that TopicSchemas names.
// valueMessage is as Choice.Message.
func (d *Decoder) EncodeRecord(ctx context.Context, r *admin.Record, key, value bool, valueMessage string) error {
	keyChoice, valueChoice := Choice{Schema: NoSchema}, Choice{Schema: NoSchema}
	if key {
		keyChoice.Schema = TopicSubject
	}
	if local := d.localTypesOf(r.Topic).value; local != nil && valueMessage != "" {
		return fmt.Errorf("the values of %s have the message type %s, so no other type can be chosen", r.Topic, local.name)
	}
	if value {
		valueChoice = Choice{Schema: TopicSubject, Message: valueMessage}
	}
	encoder, err := d.Encoder(ctx, r.Topic, keyChoice, valueChoice)
	if err != nil {
		return err
	}
	d.decoding.Lock()
	defer d.decoding.Unlock()
	return encoder.Encode(ctx, r)
}

// PlainParts reports whether a record's key and its value are data without a schema's ID. Null is not data.
func PlainParts(r *admin.Record) (key, value bool) {
	keyPart, valuePart := partsOf(r)
	return r.Key != nil && !keyPart.isFramed, r.Value != nil && !valuePart.isFramed
}

// Tombstone returns the record that erases a record's key. Of the headers, it keeps only the ID of the key's
// schema, because the others may hold the data that is to be erased.
func Tombstone(r admin.Record) admin.Record {
	tombstone := admin.Record{Partition: r.Partition, Key: r.Key}
	for _, h := range r.Headers {
		if h.Key == keyHeader {
			tombstone.Headers = append(tombstone.Headers, h)
		}
	}
	return tombstone
}
