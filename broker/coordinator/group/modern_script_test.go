package group

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/internal/wire/explain"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// The scripts' commands for modern groups. Units are written as SOURCE-PARTITION, and standby
// tasks with a trailing s.

func applyMetadata(img *metadata.Image, records ...record.Record) *metadata.Image {
	delta := metadata.NewDelta(img)
	for _, r := range records {
		if err := delta.Replay(r); err != nil {
			panic(err)
		}
	}
	return delta.Apply(img.Offset()+1, 1, 0)
}

// growTopic creates a topic, or adds partitions to it.
func growTopic(img *metadata.Image, name string, id protocol.UUID, partitions int) *metadata.Image {
	var records []record.Record
	if _, ok := img.Topic(name); !ok {
		records = append(records, &record.Topic{Name: name, TopicID: id})
	}
	for p := partitionCount(img, []string{name}); p < partitions; p++ {
		records = append(records, &record.Partition{TopicID: id, PartitionID: int32(p), Replicas: []protocol.NodeID{1}, ISR: []protocol.NodeID{1}, Leader: 1})
	}
	return applyMetadata(img, records...)
}

func (s *script) tell(event any) { s.follow(s.m.Handle(s.now, coordinator.NoToken, event)) }

// finishTasks runs the tasks that have been started.
func (s *script) finishTasks() {
	for len(s.tasks) > 0 {
		task := s.tasks[0]
		s.tasks = s.tasks[1:]
		s.tell(task())
	}
}

// runModern reports whether it knows the command.
func (s *script) runModern(a args, group string) bool {
	client := Client{"c", "/127.0.0.1"}
	switch a.d.Cmd {
	case "topic":
		name := a.text("name", "")
		s.image = growTopic(s.image, name, topicID(name, ""), int(a.num("partitions", 1)))
		s.tell(TopicsCreated{Topics: map[string]struct{}{name: {}}})
	case "delete-topic":
		name := a.text("name", "")
		s.image = applyMetadata(s.image, &record.RemoveTopic{TopicID: topicID(name, "")})
		s.tell(TopicsDeleted{Topics: map[string]protocol.UUID{name: topicID(name, "")}})
	case "set":
		for _, arg := range a.d.CmdArgs {
			s.static[arg.Key] = arg.Vals[0]
		}
		s.image = applyMetadata(s.image)
	case "hold-tasks":
		s.holdsTasks = true
	case "finish-tasks":
		s.holdsTasks = false
		s.finishTasks()
	case "consume":
		s.call(ConsumerHeartbeat{consumerRequest(a, group), client, func(topic string) bool { return topic != "secret" }})
	case "share":
		s.call(ShareHeartbeat{&kmsg.ShareGroupHeartbeatRequest{
			GroupID: group, MemberID: a.text("member", ""), MemberEpoch: int32(a.num("epoch", 0)), SubscribedTopicNames: a.list("topics"),
		}, client})
	case "initialized":
		resp := &kmsg.InitializeShareGroupStateResponse{}
		for _, p := range a.list("of") {
			resp.Topics = append(resp.Topics, kmsg.InitializeShareGroupStateResponseTopic{
				TopicID: partition(p).ID, Partitions: []kmsg.InitializeShareGroupStateResponseTopicPartition{{Partition: partition(p).Partition, ErrorCode: int16(a.num("code", 0))}},
			})
		}
		s.call(SharesInitialized{s.initializing[len(s.initializing)-1-int(a.num("requests-ago", 0))], resp})
	case "reset-share":
		p := partition(a.text("of", ""))
		s.call(ResetShares{group, map[protocol.UUID]map[int32]int64{p.ID: {p.Partition: a.num("offset", 0)}}})
	case "finish-delete":
		s.call(FinishDelete{group})
	case "stream":
		s.call(StreamsHeartbeat{streamsRequest(a, group), client})
	case "describe-modern":
		s.call(DescribeModern{group, a.text("type", Consumer)})
	case "census":
		s.call(Count{})
	case "list-shares":
		s.call(ListShares{Group: group})
	case "delete-shares":
		event := DeleteShares{Group: group}
		for _, name := range a.list("topic") {
			event.Topics = append(event.Topics, topicID(name, ""))
		}
		s.call(event)
	case "shares-deleted":
		s.call(SharesDeleted{Group: group, Topics: []protocol.UUID{topicID(a.text("topic", ""), "")}})
	case "explain":
		s.call(Explain{group})
	default:
		return false
	}
	return true
}

func ownedBy(a args) []string {
	if a.num("epoch", 0) == 0 || a.has("owns") && len(a.list("owns")) == 0 {
		return []string{}
	}
	return a.list("owns")
}

func consumerRequest(a args, group string) *kmsg.ConsumerGroupHeartbeatRequest {
	req := &kmsg.ConsumerGroupHeartbeatRequest{
		Group: group, MemberID: a.text("member", ""), MemberEpoch: int32(a.num("epoch", 0)), InstanceID: a.opt("instance"), RebalanceTimeoutMillis: -1,
		SubscribedTopicNames: a.list("topics"), SubscribedTopicRegex: a.opt("regex"), ServerAssignor: a.opt("assignor"),
	}
	if req.MemberEpoch == 0 {
		req.RebalanceTimeoutMillis = 20_000
	}
	if owned := ownedBy(a); owned != nil {
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for _, p := range owned {
			req.Topics = append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: partition(p).ID, Partitions: []int32{partition(p).Partition}})
		}
	}
	return req
}

// streamsRequest joins with one subtopology, 0, that reads a topic into a store.
func streamsRequest(a args, group string) *kmsg.StreamsGroupHeartbeatRequest {
	req := &kmsg.StreamsGroupHeartbeatRequest{
		Version: 1, Group: group, MemberID: a.text("member", ""), MemberEpoch: int32(a.num("epoch", 0)), RebalanceTimeoutMillis: 20_000,
		ShutdownApplication: a.has("shutdown"),
	}
	if req.MemberEpoch == 0 {
		req.ProcessID = new(a.text("process", req.MemberID))
		req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
			{SubtopologyID: "0", SourceTopics: []string{a.text("source", "t")}, StateChangelogTopics: []kmsg.TopicInfo{{Topic: "store"}}},
		}}
	}
	if req.Topology != nil {
		req.Topology.Epoch = int32(a.num("topology-epoch", 0))
	}
	for _, key := range a.list("tags") {
		req.ClientTags = append(req.ClientTags, kmsg.StreamsGroupHeartbeatRequestClientTag{Key: key, Value: req.MemberID})
	}
	if a.has("port") {
		req.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: "h", Port: uint16(a.num("port", 0))}
	}
	for p, offset := range a.list("offsets") { // one for each task
		n, _ := strconv.ParseInt(offset, 10, 64)
		req.TaskOffsets = append(req.TaskOffsets, kmsg.TaskOffset{SubtopologyID: "0", Partition: int32(p), Offset: n})
	}
	if owned := ownedBy(a); owned != nil {
		req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
		for _, text := range owned {
			list := &req.ActiveTasks
			if strings.HasSuffix(text, "s") {
				list = &req.StandbyTasks
			}
			p := partition(strings.TrimSuffix(text, "s"))
			*list = append(*list, kmsg.TaskIDs{SubtopologyID: p.Topic, Partitions: []int32{p.Partition}})
		}
	}
	return req
}

func topicName(id protocol.UUID) string { return strings.TrimRight(string(id[:]), "\x00") }

var (
	topicIDText = regexp.MustCompile(`"topicId":"([\w-]{22})"`)
	// emptyFields are those that a description of a group leaves out. It names a topic without its ID.
	emptyFields = regexp.MustCompile(`"\w+":(null|""|\{\}|\[\]),?|"TopicID":\[[\d,]+\],`)
	// noise are the fields that are empty or the same in all scripts.
	noise = regexp.MustCompile(`"(groupId|clientId|clientHost|topicName|metadataHash|assignmentTimestamp|rebalanceTimeoutMs|timestamp|version)":("[^"]*"|-?\d+),?|"\w+":(null|""|\[\]),?`)
)

var recordNames = map[string]string{
	"3": "epoch", "4": "topics", "5": "member", "6": "target epoch", "7": "target", "8": "current", "16": "regex",
	"10": "member", "11": "epoch", "12": "target epoch", "13": "target", "14": "current", "15": "shares",
	"17": "epoch", "19": "member", "20": "target epoch", "21": "target", "22": "current", "23": "topology",
}

func modernRecordText(r coordinator.Record) string {
	keyText, valueText, _ := RecordText(r.Key, r.Value)
	var key, value struct {
		Type string
		Data json.RawMessage
	}
	_, _ = json.Unmarshal([]byte(keyText), &key), json.Unmarshal([]byte(valueText), &value)
	if r.Value == nil {
		value.Data = []byte("gone")
	}
	text := topicIDText.ReplaceAllStringFunc(string(key.Data)+" "+string(value.Data), func(field string) string {
		id, _ := protocol.ParseUUID(topicIDText.FindStringSubmatch(field)[1])
		return topicName(id)
	})
	text = strings.NewReplacer(",}", "}", `"`, "").Replace(noise.ReplaceAllString(text, ""))
	return recordNames[key.Type] + " " + strings.NewReplacer("{} ", "", "memberId:", "").Replace(text)
}

func (s *script) modernAnswerText(answer any) (text string, known bool) {
	var b strings.Builder
	switch a := answer.(type) {
	case *kmsg.ConsumerGroupHeartbeatResponse:
		if fmt.Fprintf(&b, "epoch=%d", a.MemberEpoch); a.Assignment != nil {
			b.WriteString(" assigned:")
			for _, topic := range a.Assignment.Topics {
				fmt.Fprint(&b, " ", topicName(topic.TopicID), topic.Partitions)
			}
		}
	case ShareHeartbeatResult:
		if fmt.Fprintf(&b, "epoch=%d", a.Response.MemberEpoch); a.Response.Assignment != nil {
			b.WriteString(" assigned:")
			for _, topic := range a.Response.Assignment.TopicPartitions {
				fmt.Fprint(&b, " ", topicName(topic.TopicID), topic.Partitions)
			}
		}
		if a.Initialize != nil {
			text, _ := s.modernAnswerText(a.Initialize)
			b.WriteString("; " + text)
		}
	case *kmsg.InitializeShareGroupStateRequest:
		s.initializing = append(s.initializing, a)
		b.WriteString("initialize")
		for _, topic := range a.Topics {
			for _, p := range topic.Partitions {
				fmt.Fprintf(&b, " %s-%d(epoch=%d start=%d)", topicName(topic.TopicID), p.Partition, p.StateEpoch, p.StartOffset)
			}
		}
	case *kmsg.DeleteShareGroupStateRequest:
		for _, topic := range a.Topics {
			fmt.Fprintf(&b, "delete the state of %d partitions of %s", len(topic.Partitions), topicName(topic.TopicID))
		}
	case *kmsg.ConsumerGroupDescribeResponseGroup, *kmsg.ShareGroupDescribeResponseGroup, *kmsg.StreamsGroupDescribeResponseGroup:
		text, _ := json.Marshal(a)
		b.WriteString(strings.NewReplacer(",}", "}", `"`, "").Replace(emptyFields.ReplaceAllString(string(text), "")))
	case Census:
		fmt.Fprintf(&b, "%+v", a)
	case map[protocol.UUID][]int32:
		for _, id := range slices.SortedFunc(maps.Keys(a), func(x, y protocol.UUID) int { return bytes.Compare(x[:], y[:]) }) {
			fmt.Fprint(&b, topicName(id), a[id])
		}
	case StreamsHeartbeatResult:
		writeStreamsResult(&b, a)
	case *kmsg.DescribeGroupsResponseGroup:
		report, _ := explain.Read(&a.UnknownTags)
		if report == nil {
			return "", false
		}
		writeReport(&b, report)
	default:
		return "", false
	}
	return b.String(), true
}

func writeStreamsResult(b *strings.Builder, a StreamsHeartbeatResult) {
	if fmt.Fprintf(b, "epoch=%d", a.Response.MemberEpoch); a.Response.ActiveTasks != nil {
		for i, all := range [][]kmsg.TaskIDs{a.Response.ActiveTasks, a.Response.StandbyTasks} {
			b.WriteString([]string{" active:", " standby:"}[i])
			for _, tasks := range all {
				fmt.Fprint(b, " ", tasks.SubtopologyID, tasks.Partitions)
			}
		}
	}
	for _, status := range a.Response.Status {
		fmt.Fprintf(b, "\n   status %d: %s", status.StatusCode, status.StatusDetail)
	}
	for _, topic := range a.Create {
		fmt.Fprintf(b, "\n   create %s with %d partitions", topic.Topic, topic.NumPartitions)
	}
	for _, e := range a.Response.PartitionsByUserEndpoint {
		b.WriteString("\n   port " + strconv.Itoa(int(e.UserEndpoint.Port)))
		for _, topic := range e.ActivePartitions {
			fmt.Fprint(b, " ", topic.Topic, topic.Partitions)
		}
	}
}

func writeReport(b *strings.Builder, g *explain.Group) {
	who := func(m *explain.Member) string {
		if m == nil {
			return ""
		}
		return m.ID + " "
	}
	fmt.Fprintf(b, "%s %s epoch=%d members=%d", g.Type, g.State, g.Epoch, g.Members)
	for _, r := range g.Rebalances {
		if b.WriteString("\n   rebalance"); !r.Ended.IsZero() {
			fmt.Fprintf(b, " of %v to epoch %d", r.Ended.Sub(r.Started), r.Epoch)
		}
		for _, e := range r.Events {
			fmt.Fprintf(b, "\n      %s", strings.TrimSuffix(who(e.Member)+string(e.Cause)+": "+e.Detail, ": "))
		}
	}
	for _, w := range g.Waiting {
		if fmt.Fprintf(b, "\n   waiting for %s%s", who(w.Member), w.For); !w.Deadline.IsZero() {
			fmt.Fprintf(b, ", at most %v", w.Deadline.Sub(g.Now).Round(time.Millisecond))
		}
	}
}
