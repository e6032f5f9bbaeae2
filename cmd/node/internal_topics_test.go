package node

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

var internalTopics = []string{protocol.OffsetsTopic, protocol.TransactionStateTopic, protocol.ShareGroupStateTopic}

// startWithState returns applications that have state at all coordinators. The node deletes and compacts at once
// whatever it may.
func startWithState(t *testing.T, settings ...string) (*world, []*application) {
	eager := []string{"log.retention.check.interval.ms=5", "log.initial.task.delay.ms=0", "log.cleaner.backoff.ms=10"}
	w := startWorld(t, slices.Concat(eager, withAllCoordinators, settings)...)
	w.enableAllGroups(t)
	var apps []*application
	for i := range 6 {
		apps = append(apps, &application{world: w, name: fmt.Sprint("app", i), patience: time.Minute})
		for _, key := range []string{"retention.ms", "retention.bytes"} {
			apps[i].topicConfigs = append(apps[i].topicConfigs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: new("-1")})
		}
		check(t, errors.Join(apps[i].work()...))
	}
	return w, apps
}

// expectState waits for a pass of the retention, and restarts the node, so that its coordinators read their topics.
func (w *world) expectState(t *testing.T, apps []*application) {
	t.Helper()
	witness := &application{world: w, name: "witness", patience: time.Minute}
	witness.topicConfigs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "retention.ms", Value: new("0")}}
	check(t, witness.createTopic())
	for range 2 { // the first pass may have begun earlier
		check(t, witness.produce())
		await(t, "the retention", func() bool { return errors.Is(witness.fetchAt(witness.end-1), kerr.OffsetOutOfRange) })
	}
	w.restart(t)
	for _, app := range apps {
		if err := app.verify(); err != nil {
			t.Errorf("%s: %v", app.name, err)
		}
	}
}

func (w *world) setConfig(t *testing.T, kind kmsg.ConfigResourceType, name, key string, value *string) error {
	change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: value}
	if value == nil {
		change.Op = kmsg.IncrementalAlterConfigOpDelete
	}
	return firstError(w.request(t, protocol.BrokerListener, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{
		{ResourceType: kind, ResourceName: name, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{change}},
	}}))
}

func (w *world) problems(t *testing.T) (text string) {
	req := &kmsg.DescribeClusterRequest{Version: 1, EndpointType: 1}
	problem.Call.Ask(req, problem.Question{})
	report, err := problem.Call.ReadIfAny(w.request(t, protocol.BrokerListener, req).(*kmsg.DescribeClusterResponse))
	check(t, err)
	for _, p := range report.Problems {
		text += fmt.Sprintf("%s: %s\n", p.Kind, p.Message)
	}
	return text
}

// Every topic key is unset, and then gets each of its values. The smallest value that is not negative stays.
func TestNoConfigOfAnInternalTopicCostsItsState(t *testing.T) {
	w, apps := startWithState(t)
	var refused []string
	for _, topic := range internalTopics {
		for _, key := range config.AllTopicKeys() {
			values := slices.Concat([]string{"compact,delete", "delete", "compact", "false", "true"}, candidates(key))
			values = slices.DeleteFunc(values, func(value string) bool {
				// A size of one digit only keeps the coordinators from writing until it is raised again.
				isTinySize := strings.HasSuffix(key.Name, ".bytes") && !strings.Contains(key.Name, "retention") && len(value) == 1
				return !accepts(key, value) || strings.HasPrefix(value, "-") || isTinySize
			})
			slices.Reverse(values)
			for _, value := range slices.Concat([]string{"(unset)"}, values) {
				given := &value
				if value == "(unset)" {
					given = nil
				}
				err := w.setConfig(t, kmsg.ConfigResourceTypeTopic, topic, key.Name, given)
				if err != nil && key.Name != "min.compaction.lag.ms" { // every topic refuses a value above the maximum lag
					refused = append(refused, topic+" "+key.Name)
				}
			}
		}
	}
	w.expectState(t, apps)
	want := []string{
		"__consumer_offsets cleanup.policy", "__consumer_offsets remote.storage.enable",
		"__transaction_state cleanup.policy", "__transaction_state remote.storage.enable",
		"__share_group_state cleanup.policy", "__share_group_state remote.storage.enable",
		"__share_group_state retention.bytes", "__share_group_state retention.ms",
	}
	if refused = slices.Compact(refused); !slices.Equal(refused, want) {
		t.Errorf("values of these keys were refused:\n%s", strings.Join(refused, "\n"))
	}
}

// Every API gets requests in which all topic names and IDs are those of an internal topic.
func TestNoRequestForAnInternalTopicCostsItsState(t *testing.T) {
	w, apps := startWithState(t)
	for _, name := range internalTopics {
		topic, _ := w.node.Metadata.Replayer.Image().Topic(name)
		for _, info := range protocol.APIs() {
			for _, plausible := range plausibleRequests(info.Key) {
				for _, version := range []int16{info.Min, info.Max} {
					req := plausible("n")
					req.SetVersion(version)
					aimAt(req, name, topic.ID, topic.NumPartitions())
					if info.On.Has(protocol.BrokerListener) {
						w.try(t, protocol.BrokerListener, "test", info.Key, version, req.AppendTo(nil))
					}
					if info.On.Has(protocol.ControllerListener) {
						w.try(t, protocol.ControllerListener, "test", info.Key, version, req.AppendTo(nil))
					}
				}
			}
		}
		if now, _ := w.node.Metadata.Replayer.Image().Topic(name); now == nil || now.ID != topic.ID || now.NumPartitions() != topic.NumPartitions() {
			t.Fatalf("%s has been deleted, or has grown", name)
		}
	}
	w.expectState(t, apps)
}

// aimAt makes a request name another topic than "t", and ask for as much as it can.
func aimAt(req kmsg.Request, topic string, id protocol.UUID, partitions int) {
	for _, field := range fieldsOf(req) {
		if field.Kind() == reflect.String && field.String() == "t" {
			field.SetString(topic)
		} else if field.Type() == reflect.TypeFor[[16]byte]() {
			field.Set(reflect.ValueOf([16]byte(id)))
		}
	}
	switch r := req.(type) {
	case *kmsg.CreatePartitionsRequest:
		r.ValidateOnly, r.Topics[0].Count, r.Topics[0].Assignment = false, int32(partitions+1), nil
	case *kmsg.DeleteTopicsRequest:
		r.Topics[0].Topic = nil
	case *kmsg.DeleteRecordsRequest:
		r.Topics[0].Partitions[0].Offset = -1
	case *kmsg.AlterConfigsRequest:
		r.ValidateOnly, r.Resources = false, []kmsg.AlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic}}
	}
}

func TestBrokerDefaultsDoNotDeleteTheStateOfShareGroups(t *testing.T) {
	w, apps := startWithState(t)
	check(t, w.setConfig(t, kmsg.ConfigResourceTypeTopic, protocol.ShareGroupStateTopic, "segment.ms", new("1")))
	check(t, w.setConfig(t, kmsg.ConfigResourceTypeBroker, "", "log.retention.bytes", new("0")))
	w.expectState(t, apps)
	const advice = "klamm config set topics/__share_group_state retention.bytes=-1"
	if text := w.problems(t); !strings.Contains(text, "config_ignored") || !strings.Contains(text, advice) {
		t.Errorf("the problems are %q", text)
	}
	check(t, w.setConfig(t, kmsg.ConfigResourceTypeTopic, protocol.ShareGroupStateTopic, "retention.bytes", new("-1")))
	await(t, "the end of the problem", func() bool { return w.problems(t) == "" })
}

func TestExemptionMustSpellOutAnInternalTopicAndHealthNamesTheGrowth(t *testing.T) {
	w, apps := startWithState(t, "klamm.policy.exempt.topics=.*|__consumer_offsets_old")
	grow := &kmsg.CreatePartitionsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: protocol.OffsetsTopic, Count: 7}}}
	resp, err := apps[0].call(grow)
	if message := resp.(*kmsg.CreatePartitionsResponse).Topics[0].ErrorMessage; !errors.Is(err, kerr.PolicyViolation) || !strings.Contains(*message, "the offsets of groups") {
		t.Fatalf("got %v", err)
	}
	if text := w.problems(t); text != "" {
		t.Errorf("the problems are %q", text)
	}
	check(t, w.setConfig(t, kmsg.ConfigResourceTypeBroker, "", config.PolicyExemptKey, new("scratch-.*|"+protocol.OffsetsTopic)))
	_, err = apps[0].call(grow)
	check(t, err)
	await(t, "the problem", func() bool { return strings.Contains(w.problems(t), "internal_topic_grown") })
	_, err = apps[0].call(&kmsg.DeleteTopicsRequest{TimeoutMillis: 60_000, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new(protocol.OffsetsTopic)}}})
	check(t, err)
	await(t, "the end of the problem", func() bool { return w.problems(t) == "" })
}

func TestInternalTopicThatAClientCreatesGetsItsRequiredConfigs(t *testing.T) {
	w := startWorld(t)
	app := &application{world: w, name: protocol.OffsetsTopic, patience: time.Minute}
	app.topicConfigs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "cleanup.policy", Value: new("delete")}}
	if err := app.createTopic(); !isRefusedConfig(err) {
		t.Fatalf("got %v", err)
	}
	app.topicConfigs = nil
	check(t, app.createTopic())
	policy, _ := w.node.Metadata.Replayer.Image().Config(metadata.Resource{Type: metadata.ResourceTopic, Name: app.name}, "cleanup.policy")
	if policy != "compact" {
		t.Errorf("the cleanup policy is %q", policy)
	}
}

func TestHealthNamesEveryInternalTopicThatHasGrown(t *testing.T) {
	w, apps := startWithState(t, config.PolicyExemptKey+"="+strings.Join(internalTopics, "|"))
	for _, topic := range internalTopics {
		_, err := apps[0].call(&kmsg.CreatePartitionsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: topic, Count: 47}}})
		check(t, err)
	}
	for range 2 {
		for _, topic := range internalTopics {
			await(t, "the problem of "+topic, func() bool { return strings.Contains(w.problems(t), "partitions were added to "+topic) })
		}
		w.restart(t)
	}
}
