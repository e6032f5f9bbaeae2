package decide

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

const enable = " remote.storage.enable=true"

// tieredCluster has the unfenced brokers 1, 2, ..., each with or without a store.
func tieredCluster(stores ...bool) *cluster {
	c := newCluster()
	c.apply([]record.Record{&record.FeatureLevel{Name: feature.MetadataVersion, Level: int16(feature.Latest)}})
	for i, store := range stores {
		b := &record.RegisterBroker{BrokerID: protocol.NodeID(i + 1)}
		if store {
			b.Features = []record.FeatureRange{{Name: feature.Remote, Max: 1}}
		}
		c.apply([]record.Record{b})
	}
	return c
}

func outcome(code int16, message *string) string {
	if code == 0 {
		return "ok"
	}
	return fmt.Sprintf("%s: %s", protocol.Error(code), *message)
}

// alteration parses "VERB NAME KEY=VALUE...". A key without a value is deleted. The verb "default"
// alters a broker, or all brokers for the name "-".
func alteration(line string) kmsg.IncrementalAlterConfigsRequestResource {
	words := strings.Fields(line)
	res := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: strings.Trim(words[1], "-")}
	if words[0] == "default" {
		res.ResourceType = kmsg.ConfigResourceTypeBroker
	}
	for _, word := range words[2:] {
		key, value, set := strings.Cut(word, "=")
		op := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: &value}
		if !set {
			op.Op = kmsg.IncrementalAlterConfigOpDelete
		}
		res.Configs = append(res.Configs, op)
	}
	return res
}

// request decides a line, in which ";" separates the resources of an incremental alteration. It
// returns the outcome for the last resource.
func (c *cluster) request(line string) string {
	res := alteration(strings.Split(line, ";")[0])
	topic := kmsg.CreateTopicsRequestTopic{Topic: res.ResourceName, NumPartitions: 3, ReplicationFactor: 1}
	full := kmsg.AlterConfigsRequestResource{ResourceType: res.ResourceType, ResourceName: res.ResourceName}
	props := make(map[string]string)
	for _, op := range res.Configs {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: op.Name, Value: op.Value})
		full.Configs = append(full.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: op.Name, Value: op.Value})
		props[op.Name] = *op.Value
	}
	switch verb := strings.Fields(line)[0]; verb {
	case "create", "validate":
		records, resp := CreateTopics(c.img, &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{topic}, ValidateOnly: verb == "validate"}, c.env)
		c.apply(records)
		return outcome(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
	case "replace":
		records, resp := AlterConfigs(c.img, &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{full}}, c.env)
		c.apply(records)
		return outcome(resp.Resources[0].ErrorCode, resp.Resources[0].ErrorMessage)
	case "upgrade", "downgrade":
		update := kmsg.UpdateFeaturesRequestFeatureUpdate{Feature: feature.Remote, MaxVersionLevel: int16(res.ResourceName[0] - '0'), UpgradeType: upgrade}
		if verb == "downgrade" {
			update.UpgradeType = unsafeDowngrade
		}
		records, resp := UpdateFeatures(c.img, &kmsg.UpdateFeaturesRequest{Version: 2, FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{update}}, c.env)
		c.apply(records)
		return outcome(resp.ErrorCode, resp.ErrorMessage)
	case "default": // the broker checks the values before it forwards them
		if err := config.ValidateDynamic(props, false, c.img.Layers(1, c.env.Static)); err != nil {
			return outcome(int16(protocol.CodeOf(err)), messageOf(err))
		}
	}
	var req kmsg.IncrementalAlterConfigsRequest
	for part := range strings.SplitSeq(line, ";") {
		req.Resources = append(req.Resources, alteration(part))
	}
	records, resp := IncrementalAlterConfigs(c.img, &req, c.env)
	c.apply(records)
	last := resp.Resources[len(resp.Resources)-1]
	return outcome(last.ErrorCode, last.ErrorMessage)
}

// expect checks a part of a request's outcome, and whether the feature is active afterwards.
func (c *cluster) expect(t *testing.T, line, want string, active bool) {
	t.Helper()
	if got := c.request(line); !strings.Contains(got, want) || (got == "ok") != (want == "ok") || remoteActive(c.img) != active {
		t.Errorf("%s: %s, active %t; want %s, active %t", line, got, remoteActive(c.img), want, active)
	}
}

func TestTieredConfigsAreValidatedAsInKafka(t *testing.T) {
	text, err := os.ReadFile("testdata/tiering_kafka.txt")
	if err != nil {
		t.Fatal(err)
	}
	c := tieredCluster(true)
	for _, line := range slices.Collect(strings.Lines(string(text)))[1:] {
		request, want, _ := strings.Cut(strings.TrimSpace(line), " => ")
		if got := c.request(request); got != want {
			t.Errorf("%s:\n got %s\nwant %s", request, got, want)
		}
	}
}

func TestRemoteFeatureKeepsItsStoreID(t *testing.T) {
	for _, first := range []string{"create b" + enable, "alter a" + enable, "replace a" + enable, "upgrade 1"} {
		c := tieredCluster(true)
		c.expect(t, "create a", "ok", false)
		c.expect(t, "validate b"+enable, "ok", false)
		c.expect(t, "alter missing"+enable, "does not exist", false)
		c.expect(t, "create __consumer_offsets"+enable, "internal topic", false)
		c.expect(t, "upgrade 2", "only supports versions 0-1", false)
		c.expect(t, first, "ok", true)
		id, _ := c.img.RemoteStore()
		for _, report := range []struct {
			store   protocol.UUID
			records int
		}{{protocol.ZeroUUID, 0}, {protocol.UUID{0xff}, 0}, {id, 1}, {id, 0}} {
			records := markRemote(c.img, 1, report.store)
			if c.apply(records); len(records) != report.records {
				t.Errorf("the marker of %s causes %d records, want %d", report.store, len(records), report.records)
			}
		}
		c.expect(t, "create c"+enable, "ok", true)
		c.expect(t, "upgrade 1", "ok", true)
		c.expect(t, "downgrade 0", "These topics are tiered", true)

		restored := newCluster()
		for rec := range c.img.Records() {
			read, err := record.ReadFrame(record.AppendFrame(nil, rec, feature.Latest))
			if err != nil {
				t.Fatal(err)
			}
			restored.apply([]record.Record{read})
		}
		if got, _ := restored.img.RemoteStore(); got != id || !restored.img.RemoteStoreMarked() || restored.img.Digest() != c.img.Digest() {
			t.Errorf("%s: a snapshot has the store %s, want %s, its marker and an equal digest", first, got, id)
		}
		restored.apply([]record.Record{&record.FeatureLevel{Name: feature.Remote, Level: 1}})
		restored.expect(t, "create d"+enable, "has lost the store ID", false)
		if restored.img.Digest() == c.img.Digest() {
			t.Error("the digest ignores the store ID")
		}

		for topic := range c.img.TieredTopics() {
			c.expect(t, "replace "+topic+" remote.log.delete.on.disable=true", "ok", true)
		}
		c.expect(t, "downgrade 0", "ok", false)
		c.expect(t, "alter a"+enable, "ok", true)
		if again, _ := c.img.RemoteStore(); again == id || c.img.RemoteStoreMarked() {
			t.Errorf("%s: the store ID or its marker is reused", first)
		}
	}
}

func TestRemoteFeatureNeedsAllNodes(t *testing.T) {
	tieredCluster(false).expect(t, "create a"+enable, "Tiered Storage functionality is disabled in the broker", false)
	own := &kmsg.ControllerRegistrationRequest{ControllerID: 7}
	if features := DueRegistration(tieredCluster(false).img, own).Features; len(features) != 1 || features[0].Name != "klamm.cluster.version" {
		t.Errorf("a controller of a cluster without remote storage registers the features %v", features)
	}
	for _, line := range []string{"create a" + enable, "upgrade 1"} {
		tieredCluster(true, false, false).expect(t, line, "brokers do not support klamm.remote.version: 2 and 3.", false)

		c := tieredCluster(true)
		c.expect(t, "create old", "ok", false)
		c.apply([]record.Record{&record.Config{ResourceType: metadata.ResourceTopic, ResourceName: "old", Name: tieredKey, Value: new("true")}})
		c.expect(t, line, "Kafka has tiered (old)", false)
		c.expect(t, "alter old remote.storage.enable=TRUE", "Kafka has tiered (old)", false)
		c.expect(t, "replace old remote.log.delete.on.disable=true", "ok", false)

		c.env.Voters = func() []protocol.NodeID { return []protocol.NodeID{1, 7} }
		c.apply([]record.Record{&record.RegisterController{ControllerID: 7}, &record.RegisterController{ControllerID: 8}})
		c.expect(t, line, "controllers have not registered support for klamm.remote.version: 7.", false)
		records, _ := RegisterController(c.img, DueRegistration(c.img, own))
		c.apply(records)
		c.expect(t, line, "ok", true)

		if DueRegistration(c.img, own) != nil || CheckVoterFeatures(c.img, 7) != nil {
			t.Error("controller 7 does not count as registered")
		}
		_, controllerErr := RegisterController(c.img, own)
		brokerErr := checkFeatures(c.img, []record.FeatureRange{{Name: feature.MetadataVersion, Max: int16(feature.Latest)}})
		for _, err := range []error{controllerErr, brokerErr, CheckVoterFeatures(c.img, 8)} {
			if err == nil || !strings.Contains(err.Error(), feature.Remote) {
				t.Errorf("a node without the feature joins: %v", err)
			}
		}
	}
}

// Kafka accepts these defaults.
func TestBrokerDefaultCannotCompactATieredTopic(t *testing.T) {
	for _, compact := range []string{"default - log.cleanup.policy=compact", "default 2 log.cleanup.policy=delete,compact"} {
		c := tieredCluster(true, true)
		c.expect(t, "create a", "ok", false)
		c.expect(t, "create b", "ok", false)
		c.expect(t, "alter a"+enable+";"+compact, "inherit log.cleanup.policy: a.", true)
		c.expect(t, compact, "inherit log.cleanup.policy: a.", true)
		c.expect(t, "alter a cleanup.policy=delete", "ok", true)
		c.expect(t, compact+";alter b"+enable, "is compact; set cleanup.policy", true)
		c.expect(t, "alter a cleanup.policy", "only supports topics with cleanup.policy=delete", true)
	}
}

func TestSkipLeaderEpochs(t *testing.T) {
	for configs, want := range map[string]protocol.LeaderEpoch{"": 0, enable: 1000} {
		c := tieredCluster(true)
		c.env.MaxPartitions = 2
		c.expect(t, "create a", "ok", false)
		c.expect(t, "create b"+configs, "ok", want > 0)
		var next protocol.TopicPartition
		for more := true; more; {
			var records []record.Record
			records, more = SkipLeaderEpochs(c.img, &next, c.env)
			c.apply(records)
		}
		for topic, p := range c.img.PartitionsOn(1) {
			if p.LeaderEpoch != want {
				t.Errorf("%s-%d has leader epoch %d, want %d", topic.Name, p.ID, p.LeaderEpoch, want)
			}
		}
	}
}
