package console

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
)

// writableTopic refuses internal topics, in which a stray record can stop a coordinator from loading.
func (v *viewer) writableTopic(ctx context.Context, name string) (*admin.Topic, error) {
	t, err := v.cluster.Topic(ctx, name)
	if err == nil && t.Internal {
		return nil, badRequestf("%s is an internal topic, to which only the brokers write.", name)
	}
	return t, err
}

const partitionHint = "Leave it empty to let the key decide, by the hash of Kafka's Java producer (murmur2). " +
	"librdkafka uses another hash. For a tombstone of a key that librdkafka wrote, search for the key and enter its partition."

func (v *viewer) recordForm(ctx context.Context, q query) (heading, fields g.Node, _ error) {
	t, err := v.writableTopic(ctx, q.Get("name"))
	if err != nil {
		return nil, nil, err
	}
	keySchema, valueSchema, warnings := v.topicSchemas(ctx, t.Name)
	return group(link("/topics", "Topics"), " / ", topicLink(t.Name), " / Send a record"), group(hidden("name", t.Name), notice(warn, warnings),
		q.input("Key", "key", "Leave it empty for a record without a key."),
		q.encodeOption("key", keySchema),
		q.textarea("Value", "value", "8", choose(valueSchema == "", "It is sent as UTF-8 text, without a schema.", "Unless it is encoded, it is sent as UTF-8 text.")),
		q.encodeOption("value", valueSchema),
		g.If(valueSchema != "", q.input("Message type", "message", "Only for a Protobuf subject. Leave it empty for the schema's first type.")),
		q.checkbox("Send a null value (a tombstone)", "null"),
		q.textarea("Headers", "headers", "2", "One on each line, as NAME=VALUE"),
		q.input("Partition", "partition", partitionHint, attrs("inputmode", "numeric"))), nil
}

func parseRecord(q query) (r admin.Record, headers []assignment, err error) {
	if q.Get("key") != "" {
		r.Key = []byte(q.Get("key"))
	}
	if !q.Has("null") {
		r.Value = []byte(q.typed("value"))
	} else if q.Get("value") != "" {
		return r, nil, badRequestf("A tombstone has no value. Clear the value or the box.")
	}
	headers, err = q.assignments("headers")
	for _, h := range headers {
		r.Headers = append(r.Headers, admin.Header{Key: h.name, Value: []byte(h.value)})
	}
	return r, headers, err
}

func (v *viewer) proposeRecord(ctx context.Context, q query) (*proposal, error) {
	t, err := v.writableTopic(ctx, q.Get("name"))
	if err != nil {
		return nil, err
	}
	r, headers, err := parseRecord(q)
	if err != nil {
		return nil, err
	}
	configs, _ := v.cluster.Configs(ctx, admin.TopicResource(t.Name)) // without them, the broker decides
	if r.Key == nil && slices.ContainsFunc(configs, func(e admin.ConfigEntry) bool {
		return e.Name == "cleanup.policy" && e.Value != nil && strings.Contains(*e.Value, "compact")
	}) {
		return nil, badRequestf("The topic is compacted, so a record needs a key.")
	}
	options, partition := admin.ProduceOptions{Topic: t.Name}, choose(r.Key == nil, "Any", "Chosen by the key (murmur2)")
	if text := q.trimmed("partition"); text != "" {
		p, err := choosePartition(t, text)
		if err != nil {
			return nil, err
		}
		options.Partition, partition = new(p.Partition), number(p.Partition)
	}
	check, err := v.cluster.ProduceWarnings(ctx, options)
	if err != nil {
		return nil, err
	}
	r.Topic = t.Name
	warnings, err := v.encodeRecord(ctx, q, &r)
	if err != nil {
		return nil, err
	}
	for _, warning := range check(r) {
		warnings = append(warnings, "Check the record: "+warning+".")
	}
	if value := q.trimmed("value"); value != "" && strings.Contains("{[", value[:1]) && !json.Valid([]byte(value)) {
		warnings = append(warnings, "The value begins like JSON, but is not valid JSON.")
	}
	mayRead := !t.Denies(kmsg.ACLOperationRead)
	records := to(choose(mayRead, "/search", "/topic"), "name", t.Name)
	return &proposal{
		question: "Send this record to " + t.Name + "?", verb: "Send the record", cancel: records,
		details: func(query) g.Node {
			key, value := partsOf(r)
			return group(notice(warn, warnings), facts(fact("Topic", topicLink(options.Topic)), fact("Partition", partition),
				fact("Key", storedPart(key)), fact("Value", storedPart(value)), fact("Headers", assignmentChips(headers))))
		},
		apply: func(ctx context.Context) (string, g.Node, error) {
			one := make(chan admin.Record, 1)
			one <- r
			close(one)
			_, err := v.cluster.Produce(ctx, options, one)
			show := button(records, choose(mayRead, "Show the records", "Open the topic"))
			return "Sent the record to " + options.Topic, group(show, button(to("/send", "name", options.Topic), "Send another")), err
		},
	}, nil
}
