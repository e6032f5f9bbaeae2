package decide

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/cluster/ownfeature"
	"github.com/klamm/klamm/internal/cluster/staticconfig"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// TestMirrors runs the scripts in testdata/mirrors. Each line of a command's input is a request, and
// prints its outcome and records.
func TestMirrors(t *testing.T) {
	datadriven.Walk(t, "testdata/mirrors", func(t *testing.T, path string) {
		c := tieredCluster()
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			var out strings.Builder
			for line := range strings.Lines(d.Input) {
				records, err := c.mirrorRequest(t, d, strings.TrimSpace(line))
				fmt.Fprintln(&out, outcome(int16(protocol.CodeOf(err)), messageOf(err)))
				for _, rec := range records {
					switch r := rec.(type) {
					case *record.Config:
						fmt.Fprintf(&out, "  %s %s=%s (%s)\n", r.ResourceName, r.Name, *cmp.Or(r.Value, new("<removed>")), r.Cause)
					case *record.FeatureLevel:
						fmt.Fprintf(&out, "  %s=%d (%s)\n", r.Name, r.Level, r.Cause)
					case *record.Partition:
						fmt.Fprintf(&out, "  partition %d with %d replicas (%s)\n", r.PartitionID, len(r.Replicas), r.Cause)
					}
				}
				c.apply(records)
			}
			return out.String()
		})
	})
}

func failure(code int16, message *string) error {
	if code == 0 {
		return nil
	}
	return protocol.Errorf(protocol.Error(code), "%s", *cmp.Or(message, new("")))
}

// mirrorRequest decides a line, in which $NAME stands for the ID of a topic.
func (c *cluster) mirrorRequest(t *testing.T, d *datadriven.TestData, line string) ([]record.Record, error) {
	line = regexp.MustCompile(`\$\w+`).ReplaceAllStringFunc(line, func(name string) string {
		if topic, ok := c.img.Topic(name[1:]); ok {
			return topic.ID.String()
		}
		return protocol.UUID{0xee}.String()
	})
	words := strings.Fields(line)
	number := func(i int) int32 {
		n, _ := strconv.Atoi(words[i])
		return int32(n)
	}
	var features []record.FeatureRange
	if strings.HasSuffix(line, " supports") {
		features = append(staticconfig.Features(nil), ownfeature.Cluster.Range(), ownfeature.Mirror.Range(), ownfeature.Remote.Range())
	}
	switch d.Cmd {
	case "broker": // ID [supports]
		return []record.Record{&record.RegisterBroker{BrokerID: protocol.NodeID(number(0)), Features: features}}, nil
	case "defaults": // REPLICAS
		c.env.ReplicationFactor = int16(number(0))
		return nil, nil
	case "voters": // ID ID
		c.env.Voters = func() []protocol.NodeID { return nodes([]int32{number(0), number(1)}) }
		return nil, nil
	case "add-voter": // ID
		return nil, CheckVoterFeatures(c.img, protocol.NodeID(number(0)))
	case "join": // as a broker without klamm's own features
		return nil, checkFeatures(c.img, []record.FeatureRange{{Name: feature.MetadataVersion, Max: int16(feature.Latest)}})
	case "controller": // ID [supports]
		req := &kmsg.ControllerRegistrationRequest{ControllerID: number(0)}
		if features != nil {
			if req = DueRegistration(c.img, req); req == nil {
				return nil, failure(-1, new("no registration is due"))
			}
		}
		return RegisterController(c.img, req)
	case "level": // LEVEL
		update := kmsg.UpdateFeaturesRequestFeatureUpdate{Feature: mirrorstate.Feature, MaxVersionLevel: int16(number(0)), UpgradeType: upgrade}
		if number(0) == 0 {
			update.UpgradeType = safeDowngrade
		}
		records, resp := UpdateFeatures(c.img, &kmsg.UpdateFeaturesRequest{Version: 2, FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{update}}, c.env)
		return records, failure(resp.ErrorCode, resp.ErrorMessage)
	case "change": // the fields of a Change as JSON
		change, err := mirrorstate.Decode[mirrorstate.Change]([]byte("{" + line + "}"))
		if err != nil {
			t.Fatal(err)
		}
		change.Mirror = d.CmdArgs[0].Key
		return c.changeMirror(change)
	case "create": // TOPIC PARTITIONS [the JSON of a Topic]
		topic := kmsg.CreateTopicsRequestTopic{Topic: words[0], NumPartitions: number(1), ReplicationFactor: -1}
		if len(words) > 2 {
			wire.Mirror.Set(&topic.UnknownTags, []byte(words[2]))
		}
		for _, arg := range d.CmdArgs {
			topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: arg.Key, Value: &arg.Vals[0]})
		}
		records, resp := CreateTopics(c.img, &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{topic}}, c.env)
		return records, failure(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
	case "grow": // TOPIC PARTITIONS [ID]
		topic := kmsg.CreatePartitionsRequestTopic{Topic: words[0], Count: number(1)}
		if len(words) > 2 {
			id, _ := protocol.ParseUUID(words[2])
			wire.Mirror.Set(&topic.UnknownTags, id[:])
		}
		records, resp := CreatePartitions(c.img, &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{topic}}, c.env)
		return records, failure(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
	case "delete": // TOPIC
		records, resp := DeleteTopics(c.img, &kmsg.DeleteTopicsRequest{Version: 5, TopicNames: words}, c.env)
		return records, failure(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
	case "alter", "default": // TOPIC or BROKER, and KEY[=VALUE]...
		req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{alteration(d.Cmd + " " + line)}}
		records, resp := IncrementalAlterConfigs(c.img, req, c.env)
		return records, failure(resp.Resources[0].ErrorCode, resp.Resources[0].ErrorMessage)
	case "replace": // TOPIC KEY=VALUE...
		res := kmsg.AlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: words[0]}
		for _, op := range alteration("replace " + line).Configs {
			res.Configs = append(res.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: op.Name, Value: op.Value})
		}
		records, resp := AlterConfigs(c.img, &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{res}}, c.env)
		return records, failure(resp.Resources[0].ErrorCode, resp.Resources[0].ErrorMessage)
	}
	t.Fatalf("unknown command %s", d.Cmd)
	return nil, nil
}

func (c *cluster) changeMirror(change mirrorstate.Change, edits ...func(*kmsg.IncrementalAlterConfigsRequest)) (records []record.Record, err error) {
	err = change.Send(context.Background(), func(_ context.Context, sent kmsg.Request) (resp kmsg.Response, _ error) {
		req := sent.(*kmsg.IncrementalAlterConfigsRequest)
		for _, edit := range edits {
			edit(req)
		}
		records, resp = IncrementalAlterConfigs(c.img, req, c.env)
		return resp, nil
	})
	return records, err
}

func TestMirrorChangesHaveLimitsAndOneShape(t *testing.T) {
	c := tieredCluster()
	creation := func(name, pattern string) mirrorstate.Change {
		return mirrorstate.Change{Mirror: name, Create: &mirrorstate.Definition{Name: name, ClusterID: "source", Topics: pattern, Groups: pattern}}
	}
	refused := func(want string, change mirrorstate.Change, edits ...func(*kmsg.IncrementalAlterConfigsRequest)) {
		t.Helper()
		if records, err := c.changeMirror(change, edits...); len(records) > 0 || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%d records and the error %.300v, want %q", len(records), err, want)
		}
	}
	refused("at most 4096", creation("m", strings.Repeat("a", mirrorstate.MaxPatternBytes+1)))
	refused("maximum value size", creation("m", strings.Repeat("<", mirrorstate.MaxPatternBytes))) // JSON escapes it
	refused("at most 4194304", creation("m", strings.Repeat("a", 2<<20)))
	type request = kmsg.IncrementalAlterConfigsRequest
	for _, edit := range []func(*request){
		func(r *request) { r.Resources = append(r.Resources, alteration("alter t")) },
		func(r *request) { r.Resources[0].Configs = alteration("alter m retention.ms=1").Configs },
		func(r *request) { r.Resources[0].ResourceName = "other" },
		func(r *request) { r.Resources[0].ResourceType = kmsg.ConfigResourceTypeBroker },
	} {
		refused("must be the only resource", creation("m", ""), edit)
	}
	refused("is invalid", creation("m", ""), func(r *request) { wire.Mirror.Set(&r.Resources[0].UnknownTags, []byte("{")) })
	refused("<nil>", creation("m", ""), func(r *request) { r.ValidateOnly = true })
	for i := range mirrorstate.MaxMirrors {
		records, err := c.changeMirror(creation(fmt.Sprint("m", i), "t"))
		if c.apply(records); err != nil {
			t.Fatal(err)
		}
	}
	refused("at most 16 mirrors", creation("m", ""))
	refused("at most 500 of each", mirrorstate.Change{Mirror: "m0", TopicChanges: make([]mirrorstate.TopicChange, mirrorstate.MaxChangeItems+1)})

	c.apply([]record.Record{&record.RegisterBroker{BrokerID: 1}})
	records, err := c.mirrorRequest(t, &datadriven.TestData{Cmd: "create"}, `t 1 {"mirror":"m0","state":"mirroring"}`)
	if c.apply(records); err != nil {
		t.Fatal(err)
	}
	topic, _ := c.img.Topic("t")
	long := mirrorstate.NoteChange{Note: mirrorstate.Skipped, Text: strings.Repeat("a", mirrorstate.MaxNoteBytes+1)}
	refused("at most 512", mirrorstate.Change{Mirror: "m0", TopicChanges: []mirrorstate.TopicChange{{ID: topic.ID.String(), Notes: []mirrorstate.NoteChange{long}}}})
}
