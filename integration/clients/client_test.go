//go:build integration

package clients

import (
	"testing"
	"time"
)

// patience bounds every wait. Nothing takes nearly as long unless it is stuck.
const patience = 90 * time.Second

// record is one record as the tests write and expect it.
type record struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Offset    int64   `json:"offset"`
	Key       string  `json:"key"`
	Value     *string `json:"value"`
	Header    string  `json:"header"` // the value of the header "h"
}

// client is a client library or program. Its methods return once their work is done, and stop the
// test on a failure.
type client interface {
	// create makes a topic with one replica.
	create(t *testing.T, address, topic string, partitions int)
	// produce writes keys, values and headers with one codec, to the partitions
	// that the client chooses, and waits until all are acknowledged (acks=all).
	produce(t *testing.T, address, topic, codec string, records []record)
	// read reads count records in total from the start of the topics.
	read(t *testing.T, address string, topics []string, count int) []record
	// join starts a group member that reads the topic and commits what it has read. Without a
	// committed offset, it starts at the beginning.
	join(t *testing.T, m membership) member
}

// membership is the configuration of a member.
type membership struct {
	address, group, topic string
	assignor              string       // Kafka's name of it; "" is the client's default
	instance              string       // of a static member (KIP-345), or ""
	early                 bool         // the topic does not exist yet
	took                  func(record) // called for each record, before it is committed
}

// member is a running group member. It ends with the test at the latest.
type member interface {
	// leave shuts the member down cleanly and waits for it.
	leave()
}

// codecs are all of Kafka's compression codecs. Every client supports them.
var codecs = []string{"none", "gzip", "snappy", "lz4", "zstd"}

// clients are the clients under test. Each assignor gets its own group.
var clients = []struct {
	name      string
	client    client
	assignors []string
	static    bool // supports static members
	// drops means that a member that is told to stop commits its current record without printing
	// it.
	drops bool
}{
	{name: "kcat", client: kcat{}, assignors: []string{"", "cooperative-sticky"}, static: true, drops: true},
	{name: "console", client: console{}, assignors: []string{"org.apache.kafka.clients.consumer.CooperativeStickyAssignor"}, static: true},
	{name: "franz-go", client: franz{}, assignors: []string{"", "range"}, static: true},
	{name: "confluent-kafka-python", client: python("confluent.py"), assignors: []string{"", "cooperative-sticky"}, static: true},
	{name: "sarama", client: saramaClient{}, assignors: []string{"", "sticky", "cooperative-sticky"}, static: true},
	{name: "kafka-go", client: kafkaGo{}, assignors: []string{"", "roundrobin"}},
	{name: "kafkajs", client: javascript("kafkajs.js"), assignors: []string{""}},
	{name: "aiokafka", client: python("aio.py"), assignors: []string{"", "sticky"}, static: true},
}
