package node

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net"
	"os"
	"runtime/metrics"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/metadata"
)

var (
	extremeSeed   = flag.Uint64("extreme-seed", 1, "the seed of the random combinations of extreme values")
	extremeRounds = flag.Int("extreme-rounds", 3, "how many random combinations of extreme values each test tries")
)

// extreme is a numeric key with one of its smallest or largest values.
type extreme struct {
	key, value string
	isLargest  bool
}

func (e extreme) String() string { return e.key + "=" + e.value }

// extremesOfKeys returns the least and the greatest value of each numeric key that has an effect. It adds -1, 0 and 1
// where they are valid, because they often have a meaning of their own.
func extremesOfKeys(keys []*config.Key) (all []extreme) {
	for _, key := range keys {
		if key.Support.Status != config.Honoured {
			continue
		}
		values := slices.DeleteFunc(candidates(key), func(value string) bool { return !accepts(key, value) })
		for i, value := range values {
			all = append(all, extreme{key.Name, value, i == len(values)-1})
		}
	}
	return all
}

func accepts(key *config.Key, value string) bool {
	_, err := key.Parse(value)
	return err == nil
}

// candidates returns values of a key, of which the last valid one is the greatest.
func candidates(key *config.Key) (values []string) {
	switch key.Type {
	case config.Double:
		return []string{"NaN", "-Infinity", "0", "4.9E-324", "1", "Infinity"}
	case config.Short, config.Int, config.Long:
	default:
		return nil
	}
	valid := int64(1)
	if n, err := strconv.ParseInt(key.Default, 10, 64); err == nil {
		valid = n
	}
	least, greatest := furthestValid(key, valid, math.MinInt64), furthestValid(key, valid, math.MaxInt64)
	numbers := []int64{least, -1, 0, 1, greatest}
	slices.Sort(numbers)
	for _, n := range slices.Compact(numbers) {
		values = append(values, strconv.FormatInt(n, 10))
	}
	return values
}

// furthestValid bisects between a valid value and an end of the 64-bit numbers.
func furthestValid(key *config.Key, valid, end int64) int64 {
	for !accepts(key, strconv.FormatInt(end, 10)) {
		middle := valid/2 + end/2 + (valid%2+end%2)/2
		if middle == valid || middle == end {
			return valid
		} else if accepts(key, strconv.FormatInt(middle, 10)) {
			valid = middle
		} else {
			end = middle
		}
	}
	return end
}

// nodeExtremes leaves out the node's identity, which its directory must match.
func nodeExtremes() []extreme {
	var keys []*config.Key
	for _, key := range config.AllBrokerKeys() {
		if key.Name != "node.id" && key.Name != "broker.id" {
			keys = append(keys, &key)
		}
	}
	return extremesOfKeys(keys)
}

// obstructs reports whether a value says that the application may not work, or that its data may be deleted. With every
// other value, the application must work.
func (e extreme) obstructs() bool {
	key := e.key
	for _, topicKey := range config.AllTopicKeys() {
		if slices.ContainsFunc(topicKey.Synonyms, func(s config.Synonym) bool { return s.Name == key }) {
			key = topicKey.Name
		}
	}
	switch {
	case e.isLargest:
		return slices.Contains(obstructiveWhenLargest, key)
	case key == "retention.ms" || key == "retention.bytes":
		return !strings.HasPrefix(e.value, "-")
	default:
		return slices.Contains(obstructiveWhenSmall, key) || strings.HasSuffix(key, ".timeout.ms")
	}
}

var obstructiveWhenLargest = []string{
	"group.initial.rebalance.delay.ms", "group.min.session.timeout.ms",
	// One node cannot hold these topics.
	"num.partitions", "klamm.policy.min.replication.factor",
	"offsets.topic.num.partitions", "offsets.topic.replication.factor",
	"transaction.state.log.num.partitions", "transaction.state.log.replication.factor",
	"share.coordinator.state.topic.num.partitions", "share.coordinator.state.topic.replication.factor",
}

var obstructiveWhenSmall = []string{
	"max.connections", "max.connections.per.ip", "max.connection.creation.rate", "socket.request.max.bytes",
	"max.message.bytes", "max.decompressed.message.bytes", "internal.segment.bytes", "offset.metadata.max.bytes",
	// These times are too short for a busy machine.
	"server.max.startup.time.ms", "connections.max.idle.ms", "message.timestamp.before.max.ms",
	"offsets.retention.minutes", "transactional.id.expiration.ms",
}

// TestNodeWithAllKeysAtTheirExtremes has one node with every largest value, and some with random extreme values.
func TestNodeWithAllKeysAtTheirExtremes(t *testing.T) {
	harmless := slices.DeleteFunc(nodeExtremes(), extreme.obstructs)
	t.Run("largest", func(t *testing.T) {
		tryNode(t, slices.DeleteFunc(slices.Clone(harmless), func(e extreme) bool { return !e.isLargest }))
	})
	for round := range uint64(*extremeRounds) {
		t.Run(fmt.Sprint("seed ", *extremeSeed+round), func(t *testing.T) {
			tryNode(t, pick(rand.New(rand.NewPCG(*extremeSeed+round, 0)), harmless, 100))
		})
	}
}

func TestNodeWithEachKeyAtItsExtremes(t *testing.T) {
	if os.Getenv("KLAMM_SOAK") == "" {
		t.Skip("it starts a node for each value; set KLAMM_SOAK=1")
	}
	for _, e := range nodeExtremes() {
		t.Run(e.String(), func(t *testing.T) {
			before := allocatedBytes()
			tryNode(t, []extreme{e})
			if allocated := allocatedBytes() - before; allocated > 512<<20 {
				t.Errorf("the node has allocated %d bytes", allocated)
			}
		})
	}
}

// pick draws values for up to count different keys.
func pick(random *rand.Rand, from []extreme, count int) (picked []extreme) {
	for range count {
		next := from[random.IntN(len(from))]
		if !slices.ContainsFunc(picked, func(e extreme) bool { return e.key == next.key }) {
			picked = append(picked, next)
		}
	}
	return picked
}

// tryNode lets an application work on a node that has those of the values which its configuration accepts. The node
// must then start with its ordinary configuration, and have all that it has acknowledged.
func tryNode(t *testing.T, values []extreme) {
	w := startWorld(t, withAllCoordinators...)
	w.enableAllGroups(t)
	ordinary, extremeConfig := w.config, w.config
	var accepted []string
	isObstructed := false
	for _, e := range values {
		cfg, err := parseLines(slices.Concat(w.lines, accepted, []string{e.String()}))
		if err != nil {
			t.Logf("%s is refused: %v", e, err)
			continue
		}
		extremeConfig, accepted, isObstructed = cfg, append(accepted, e.String()), isObstructed || e.obstructs()
	}
	w.stop()
	w.run(t, extremeConfig)
	app := &application{world: w, name: "app", patience: patience(isObstructed)}
	errs := append(app.work(), app.verify(), w.end())
	if err := errors.Join(errs...); err != nil && !isObstructed {
		t.Errorf("with %s:\n%v", accepted, err)
	}
	w.run(t, ordinary)
	w.awaitPort(t)
	app.patience = patience(false)
	if err := app.verify(); err != nil && !isObstructed {
		t.Errorf("after %s:\n%v", accepted, err)
	}
}

// patience is short if requests are expected to fail.
func patience(isObstructed bool) time.Duration {
	if isObstructed {
		return 300 * time.Millisecond
	}
	return time.Minute
}

func allocatedBytes() uint64 {
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

// TestTopicsWithTheirKeysAtTheirExtremes has a topic for each value, one with all largest values, and some with random ones.
func TestTopicsWithTheirKeysAtTheirExtremes(t *testing.T) {
	w := startWorld(t, append([]string{"log.retention.check.interval.ms=20", "log.initial.task.delay.ms=0", "log.cleaner.backoff.ms=20"}, withAllCoordinators...)...)
	w.enableAllGroups(t)
	apps := make(map[*application][]extreme)
	for i, values := range combinations(extremesOfKeys(config.AllTopicKeys())) {
		isObstructed := slices.ContainsFunc(values, extreme.obstructs)
		app := &application{world: w, name: fmt.Sprint("app", i), patience: patience(isObstructed)}
		app.topicConfigs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "cleanup.policy", Value: new("compact,delete")}}
		for _, e := range values {
			app.topicConfigs = append(app.topicConfigs, kmsg.CreateTopicsRequestTopicConfig{Name: e.key, Value: &e.value})
		}
		err := errors.Join(app.work()...)
		if isObstructed || isRefusedConfig(err) {
			continue
		} else if err != nil {
			t.Errorf("with %s:\n%v", values, err)
		}
		apps[app] = values
	}
	w.restart(t)
	for app, values := range apps {
		if err := app.verify(); err != nil {
			t.Errorf("after a restart, the topic with %s: %v", values, err)
		}
	}
	for _, line := range w.takeErrors() {
		t.Error(line)
	}
}

func isRefusedConfig(err error) bool { return errors.Is(err, kerr.InvalidConfig) }

// combinations returns each value alone, all harmless largest values together, and random sets of values.
func combinations(all []extreme) (sets [][]extreme) {
	sets = slices.Collect(slices.Chunk(all, 1))
	sets = append(sets, slices.DeleteFunc(slices.Clone(all), func(e extreme) bool { return !e.isLargest || e.obstructs() }))
	random := rand.New(rand.NewPCG(*extremeSeed, 0))
	for range *extremeRounds {
		sets = append(sets, pick(random, all, 2), pick(random, all, 2), pick(random, all, 8))
	}
	return sets
}

// TestStoredExtremesCanBeAppliedAndStartedWith sends values for groups, one broker and all brokers straight to the
// controller, so that no broker checks them first. A node must start with whatever the controller has accepted.
func TestStoredExtremesCanBeAppliedAndStartedWith(t *testing.T) {
	w := startWorld(t, withAllCoordinators...)
	w.enableAllGroups(t)
	app := &application{world: w, name: "app", patience: patience(false)}
	check(t, errors.Join(app.work()...))
	random, stored := rand.New(rand.NewPCG(*extremeSeed, 0)), 0
	controller, err := net.Dial("tcp", w.controller)
	check(t, err)
	store := func(kind kmsg.ConfigResourceType, name string, e extreme) {
		resp, err := exchange(controller, &kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kind, ResourceName: name, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: e.key, Value: &e.value}},
		}}})
		check(t, err)
		if firstError(resp) == nil {
			stored++
		}
	}
	ofNodes := slices.DeleteFunc(nodeExtremes(), extreme.obstructs)
	for round := range *extremeRounds {
		next := &application{world: w, name: fmt.Sprint("app", round), patience: patience(false)}
		for _, e := range pick(random, ofNodes, 300) {
			store(kmsg.ConfigResourceTypeBroker, []string{"", "1"}[random.IntN(2)], e)
		}
		for _, e := range pick(random, extremesOfKeys(config.AllGroupKeys()), 30) {
			for _, kind := range []string{"-consumer", "-share", "-streams"} {
				store(kmsg.ConfigResourceTypeGroupConfig, next.name+kind, e)
			}
		}
		controller.Close()
		w.restart(t)
		if err := errors.Join(append(next.work(), app.verify())...); err != nil {
			t.Fatalf("round %d, with %v and %v:\n%v", round, w.brokerConfigs(""), w.brokerConfigs("1"), err)
		}
		controller, err = net.Dial("tcp", w.controller)
		check(t, err)
	}
	controller.Close()
	if stored < 20**extremeRounds {
		t.Errorf("the controller has accepted only %d values", stored)
	}
}

func (w *world) brokerConfigs(name string) map[string]string {
	return maps.Collect(w.node.Metadata.Replayer.Image().Configs(metadata.Resource{Type: metadata.ResourceBroker, Name: name}))
}
