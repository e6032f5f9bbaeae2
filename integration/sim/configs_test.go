package sim

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// dynamicConfig is a broker config that the load changes, with values that keep every guarantee.
type dynamicConfig struct {
	key    string
	values []string
	// perBroker is set if the config cannot be set for all brokers at once.
	perBroker bool
}

var dynamicConfigs = []dynamicConfig{
	{"num.replica.fetchers", []string{"1", "2", "3", "4"}, false},
	{"log.cleaner.threads", []string{"1", "2"}, false},
	{"log.index.interval.bytes", []string{"100", "1000"}, false},
	{"log.flush.interval.messages", []string{"3", "50"}, false},
	{"message.max.bytes", []string{"100000", "2000000"}, false},
	{"leader.replication.throttled.rate", []string{"2000", "100000"}, true},
	{"follower.replication.throttled.rate", []string{"2000", "100000"}, true},
	{"replica.alter.log.dirs.io.max.bytes.per.second", []string{"2000", "100000"}, true},
	{"cordoned.log.dirs", []string{root, secondDir}, true},
}

// configureBrokers sets or deletes a dynamic config of one broker or of all, or throttles a topic.
func (l *load) configureBrokers() {
	w, n := l.w, l.anyBroker()
	if t, ok := l.anyPartition(false); ok && w.rng.IntN(8) == 0 {
		side := []string{"leader", "follower"}[w.rng.IntN(2)]
		l.setConfig(n, kmsg.ConfigResourceTypeTopic, t.topic.Name, side+".replication.throttled.replicas", new("*"))
		return
	}
	c, name := dynamicConfigs[w.rng.IntN(len(dynamicConfigs))], fmt.Sprint(n.id)
	if c.key == "cordoned.log.dirs" && !w.mix.twoDirs {
		return // a broker whose only directory is cordoned takes no new replica
	}
	if !c.perBroker && w.rng.IntN(2) == 0 {
		name = ""
	}
	value := &c.values[w.rng.IntN(len(c.values))]
	if w.rng.IntN(4) == 0 {
		value = nil
	}
	l.setConfig(n, kmsg.ConfigResourceTypeBroker, name, c.key, value)
}

// setConfig sets a config through a broker, or deletes it if value is nil.
func (l *load) setConfig(at *node, kind kmsg.ConfigResourceType, name, key string, value *string) {
	change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: value}
	if value == nil {
		change.Op = kmsg.IncrementalAlterConfigOpDelete
		l.w.tracef("delete %s of %s %q", key, kind, name)
	} else {
		l.w.tracef("set %s=%s for %s %q", key, *value, kind, name)
	}
	l.ask(at, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kind, ResourceName: name, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{change},
	}}}, nil)
}

// finalConfigs requires a broker of the healed cluster to use the configs in the metadata, whichever
// changes it has missed while it was down or loading its logs.
func (c *checks) finalConfigs(n *node) {
	l, layers := n.running(), c.newest.Layers(n.id, config.FromMap(n.config.Static))
	cordoned := config.ResolveDynamic(layers, nil).CordonedDirs
	for _, dir := range l.host.Dirs {
		if dir.Cordoned() != slices.Contains(cordoned, dir.Path()) {
			c.w.failf("node %d has cordoned.log.dirs=%v, and takes %s for cordoned: %t", n.id, cordoned, dir.Path(), dir.Cordoned())
		}
	}
	c.cordonedDirs += len(cordoned)
	for topic, p := range c.newest.PartitionsOn(n.id) {
		layers.Topic = c.newest.ConfigsOf(metadata.Resource{Type: metadata.ResourceTopic, Name: topic.Name})
		values := config.ResolveTopic(layers)
		if c.w.mix.mirrors && c.w.mirror.source.mix.synced && protocol.IsInternalTopic(topic.Name) {
			values.FlushMessages = 1 // the copies have the source's flush.messages, which internal topics follow
		}
		replica, _ := l.repl.Partition(topic.ID, p.ID)
		log := c.log(n.id, topic, p.ID).Config()
		got := []int64{int64(log.IndexIntervalBytes), log.FlushMessages, int64(replica.Config().MaxMessageBytes)}
		want := []int64{int64(values.IndexIntervalBytes), values.FlushMessages, int64(values.MaxMessageBytes)}
		if !slices.Equal(got, want) {
			c.w.failf("on node %d, %s-%d has the index interval, flush interval and batch limit %v, and the metadata has %v", n.id, topic.Name, p.ID, got, want)
		}
		if values.IndexIntervalBytes != config.ResolveTopic(config.Layers{}).IndexIntervalBytes {
			c.reconfiguredLogs++
		}
	}
}
