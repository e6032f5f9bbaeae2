package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/config/properties"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// These timeouts are shorter than Kafka's defaults, so that a run sees more of them expire.
const (
	heartbeatInterval = 500 * time.Millisecond
	sessionTimeout    = 3 * time.Second
	maxLag            = 3 * time.Second
	requestTimeout    = 4 * time.Second
	fetchWait         = 500 * time.Millisecond
)

// settings are the keys of a server.properties.
type settings map[string]string

func ms(d time.Duration) string { return fmt.Sprint(d.Milliseconds()) }

// commonSettings are those of all nodes.
var commonSettings = settings{
	"process.roles":                  "broker",
	"controller.listener.names":      "CONTROLLER",
	"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",

	"internal.metadata.log.segment.bytes": "16384",
	"metadata.max.retention.bytes":        "32768",
	"metadata.max.retention.ms":           "-1",

	// Only the load creates topics, with small segments. No cluster has enough brokers for these.
	"auto.create.topics.enable":                        "false",
	"offsets.topic.replication.factor":                 "9",
	"transaction.state.log.replication.factor":         "9",
	"share.coordinator.state.topic.replication.factor": "9",

	"broker.heartbeat.interval.ms":           ms(heartbeatInterval),
	"initial.broker.registration.timeout.ms": ms(time.Hour),
	"request.timeout.ms":                     ms(requestTimeout),
	"controller.socket.timeout.ms":           ms(requestTimeout),
	"replica.lag.time.max.ms":                ms(maxLag),
	"replica.fetch.wait.max.ms":              ms(fetchWait),
	"replica.socket.timeout.ms":              ms(requestTimeout),
	"replica.fetch.backoff.ms":               "200",

	"num.recovery.threads.per.data.dir":             "1",
	"replica.high.watermark.checkpoint.interval.ms": "5003",
	"log.flush.offset.checkpoint.interval.ms":       "3001", // also the delay of a resume point
	"log.index.interval.bytes":                      "200",
	"log.retention.check.interval.ms":               ms(retentionCheck),
	"klamm.scrub.bytes.per.second":                  "0",

	"log.cleaner.io.buffer.size":          "8192",
	"log.cleaner.io.max.bytes.per.second": "1048576",
	"log.cleaner.delete.retention.ms":     "2000",
	"log.cleaner.min.cleanable.ratio":     "0.2",

	"offsets.topic.num.partitions":             "1",
	"offsets.load.buffer.size":                 "1024",
	"group.initial.rebalance.delay.ms":         "0",
	"group.min.session.timeout.ms":             "0",
	"group.max.size":                           "30",
	"group.consumer.session.timeout.ms":        ms(memberTimeout),
	"group.consumer.min.session.timeout.ms":    "1000",
	"group.consumer.heartbeat.interval.ms":     ms(memberHeartbeat),
	"group.consumer.min.heartbeat.interval.ms": "100",

	"transaction.max.timeout.ms":             "60000",
	"transaction.state.log.num.partitions":   fmt.Sprint(txnPartitions),
	"transaction.state.log.load.buffer.size": "1024",
	"add.partitions.to.txn.retry.backoff.ms": "23",
}

// parseConfig parses the server.properties of a node.
func (n *node) parseConfig() (*config.Config, error) {
	w := n.w
	var voters []string
	for _, c := range w.controllers() {
		voters = append(voters, fmt.Sprintf("%d@%s", c.id, hostPort(c.id, protocol.ControllerListener)))
	}
	listener := "PLAINTEXT://" + hostPort(n.id, protocol.BrokerListener)
	s := maps.Clone(commonSettings)
	maps.Copy(s, settings{
		"node.id":                  fmt.Sprint(n.id),
		"controller.quorum.voters": strings.Join(voters, ","),
		"listeners":                listener,
		"advertised.listeners":     listener,
		"log.dirs":                 strings.Join(n.logDirs(), ","),

		"klamm.fast.failure.detection":          fmt.Sprint(w.mix.evidence || w.mix.earlyFencing),
		"group.consumer.assignment.interval.ms": fmt.Sprint(w.seed / transactionsEvery % 2 * 400),
	})
	if n.controller {
		s["process.roles"], s["listeners"] = "broker,controller", listener+",CONTROLLER://"+hostPort(n.id, protocol.ControllerListener)
	}
	if !n.broker {
		s["process.roles"], s["listeners"] = "controller", "CONTROLLER://"+hostPort(n.id, protocol.ControllerListener)
		delete(s, "advertised.listeners")
	}
	if !w.mix.earlyFencing { // a broker whose file has this key does not ping
		s["broker.session.timeout.ms"] = ms(sessionTimeout)
	}
	if w.mix.balancer {
		// A throttled fetcher can pause for all windows, and the balancer's short intervals would take that for a stalled move.
		s["replication.quota.window.num"] = "2"
	}
	if w.mix.remedies {
		s["replica.fetch.max.bytes"] = "1024" // A throttle lets whole fetches pass.
	}
	if rack := w.mix.racks[n.id]; rack != "" {
		s["broker.rack"] = rack
	}
	if w.mix.transactions {
		s["log.cleaner.backoff.ms"] = "701"
	}
	if w.mix.shares || w.inMirrorRun() {
		maps.Copy(s, shareSettings)
	}
	if w.mix.diskFaults {
		s["klamm.scrub.interval.ms"], s["klamm.scrub.bytes.per.second"] = "10007", "8388608"
	}
	if w.mix.tiered {
		maps.Copy(s, settings{
			"remote.log.storage.system.enable":    "true",
			"klamm.remote.url":                    "s3://bucket",
			"klamm.remote.delete.delay.ms":        ms(deleteDelay),
			"remote.log.manager.task.interval.ms": "401",
			"klamm.remote.audit.interval.ms":      "7001",
			"klamm.remote.audit.bytes.per.second": "20971520",
		})
	}
	if w.mix.mirrors {
		s["klamm.mirror.sources.dir"], s["klamm.mirror.sync.interval.ms"] = "/sources", "1009"
	}
	if w.mix.backup {
		s["klamm.backup.interval.ms"] = ms(w.backups.interval)
	}
	if servers := w.net.servers; servers != nil && n.broker {
		servers.addSecureListener(n.id, s)
	}
	var props []properties.Property
	for i, key := range slices.Sorted(maps.Keys(s)) {
		props = append(props, properties.Property{Key: key, Value: s[key], Line: i + 1})
	}
	cfg, err := config.Parse("server.properties", props)
	if err == nil && len(cfg.Unknown) > 0 {
		err = fmt.Errorf("unknown keys %v", cfg.Unknown)
	}
	return cfg, err
}

const segmentBytesKey = "internal.segment.bytes"

// segmentBytes returns a topic's segmentBytesKey, which is small so that its logs roll.
func (w *world) segmentBytes(topic string) *string {
	size := int32(4 << 10)
	switch {
	case w.mix.outages && w.seed%2 == 0:
		size = 64 << 10 // a roll syncs the log
	case w.compacted(topic):
		size = 1 << 10
	case w.mix.tiered:
		size = w.tiers.segmentBytes(topic)
	}
	return new(fmt.Sprint(size))
}

// topicValues resolves a topic's configs with the cluster's dynamic defaults and Kafka's.
func topicValues(img *metadata.Image, topic string) config.Topic {
	layers := img.Layers(protocol.NoNode, config.FromMap(nil))
	layers.Topic = img.ConfigsOf(metadata.Resource{Type: metadata.ResourceTopic, Name: topic})
	return config.ResolveTopic(layers)
}
