package share_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/scripttest"
	"github.com/klamm/klamm/broker/internal/share"
	"github.com/klamm/klamm/broker/internal/share/inflight"
	"github.com/klamm/klamm/broker/internal/share/sharestate"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// TestScripts runs the services of brokers 1 and 2. The members of group g fetch from broker 1. If
// broker 2 is the share coordinator, its requests are printed (peers_test.go). Besides those of
// package scripttest, the commands are:
//
//	init t-0... [start=-1] [state-epoch=1]  InitializeShareGroupState, from the group coordinator
//	delete t-0...                           DeleteShareGroupState
//	progress t-0..., summary t-0...         the start offset, with the lag or the complete count
//	produce t-0 SIZE... [txn]               one batch per size; the value at offset N is vN
//	marker t-0 commit|abort                 ends the transaction of "produce txn"
//	delete-records t-0 OFFSET
//	fetch MEMBER [t-0...]                   ShareFetch, which adds the partitions to the session:
//	    [max=500] [strict] [wait=1s] [min-bytes=1] [max-bytes=N] [forget] [denied]
//	ack MEMBER t-0 FIRST..LAST=TYPE...      ShareAcknowledge, with [denied]
//	close MEMBER, disconnect MEMBER         ends the session, by a request or with its connection
//	stats
//
// A request has the session's next epoch, unless it has epoch=N. Acquired ranges are printed as
// FIRST..LAST#DELIVERY_COUNT.
func TestScripts(t *testing.T) {
	scripttest.Run(t, "testdata", func(c *scripttest.Cluster) func(scripttest.Command) {
		s := &script{Cluster: c, members: make(map[string]*member)}
		s.service, s.remote = s.newService(1), s.newService(2)
		return s.run
	})
}

type script struct {
	*scripttest.Cluster
	service, remote *share.Service
	members         map[string]*member
	sequence        int32 // of the transactional producer
}

// member is a client's side of a share session.
type member struct {
	connection context.Context
	disconnect context.CancelFunc
	epoch      int32 // of the next request
}

func (s *script) newService(id protocol.NodeID) *share.Service {
	replicas := s.Replicas(id)
	service := share.New(share.Config{
		Share: config.Share{MaxSessions: 3, UpdatesPerSnapshot: 2, PruneInterval: 5 * time.Minute, ColdSnapshotInterval: time.Hour},
		Node:  id, Static: config.FromMap(nil), MemoryBytes: 1 << 20, PartitionBytes: 256 << 20, SessionPartitions: 4,
		Replicas: func() *replica.Manager { return replicas }, Dial: s.Dial(s.serve),
		CreateStateTopic: func() { s.Event("", "to the controller: create %s", protocol.ShareGroupStateTopic) },
		CreateTopic: func(_ context.Context, name string, configs map[string]string) error {
			s.Event("t-0", "to the controller: create %s with %v", name, configs)
			s.CreateTopic(name, configs, 3)
			return nil
		},
	}, s.Logger())
	s.Start(service.Run, service.Apply)
	return service
}

func (s *script) run(cmd scripttest.Command) {
	var ids []sharestate.Partition
	for _, tp := range cmd.Partitions() {
		ids = append(ids, sharestate.Partition{TopicID: scripttest.TopicID(tp.Topic), Index: tp.Partition})
	}
	var keys []sharestate.Key
	for _, id := range ids {
		keys = append(keys, sharestate.Key{Group: "g", Partition: id})
	}
	switch cmd.Cmd {
	case "init":
		s.initialize(cmd, ids)
	case "delete":
		s.delete(ids)
	case "progress":
		s.Do("progress", func(ctx context.Context) string {
			return each(ids, s.service.Progress(ctx, keys), func(p share.Progress) string {
				return unless(p.Err, "start=%d lag=%d", p.StartOffset, p.Lag)
			})
		})
	case "summary":
		s.Do("summary", func(ctx context.Context) string {
			return each(ids, s.service.Summaries(ctx, keys), func(p share.Summary) string {
				return unless(p.Err, "start=%d complete=%d", p.StartOffset, p.Complete)
			})
		})
	case "produce", "marker":
		s.produce(cmd)
	case "delete-records":
		_, err := s.Replica(1, cmd.Partitions()[0]).DeleteRecords(int64(cmd.Number(cmd.Word(1))))
		cmd.Must(err)
	case "fetch":
		s.fetch(cmd, ids)
	case "ack":
		s.acknowledge(cmd, ids[0])
	case "close":
		if x := s.session(cmd, share.CloseEpoch, nil, nil); x != nil {
			x.Close()
			delete(s.members, cmd.Word(0))
		}
	case "disconnect":
		s.members[cmd.Word(0)].disconnect()
	case "stats":
		s.printStats()
	default:
		cmd.Fatalf(cmd.T, "unknown command %q", cmd.Cmd)
	}
}

func (s *script) initialize(cmd scripttest.Command, ids []sharestate.Partition) {
	req := &kmsg.InitializeShareGroupStateRequest{GroupID: "g"}
	for _, id := range ids {
		req.Topics = append(req.Topics, kmsg.InitializeShareGroupStateRequestTopic{
			TopicID: id.TopicID,
			Partitions: []kmsg.InitializeShareGroupStateRequestTopicPartition{
				{Partition: id.Index, StateEpoch: int32(cmd.Int("state-epoch", 1)), StartOffset: int64(cmd.Int("start", sharestate.Unset))},
			},
		})
	}
	s.Do("init", func(context.Context) string {
		done := make(chan kmsg.Response, 1)
		s.service.Go(req, func(resp kmsg.Response) { done <- resp })
		return each(ids, (<-done).(*kmsg.InitializeShareGroupStateResponse).Topics, func(t kmsg.InitializeShareGroupStateResponseTopic) string {
			return code(t.Partitions[0].ErrorCode)
		})
	})
}

func (s *script) delete(ids []sharestate.Partition) {
	req := &kmsg.DeleteShareGroupStateRequest{GroupID: "g"}
	for _, id := range ids {
		req.Topics = append(req.Topics, kmsg.DeleteShareGroupStateRequestTopic{
			TopicID: id.TopicID, Partitions: []kmsg.DeleteShareGroupStateRequestTopicPartition{{Partition: id.Index}},
		})
	}
	s.Do("delete", func(ctx context.Context) string {
		failed := s.service.Delete(ctx, req)
		return each(ids, ids, func(id sharestate.Partition) string { return scripttest.Code(failed[id.TopicID]) })
	})
}

func (s *script) produce(cmd scripttest.Command) {
	p := s.Replica(1, cmd.Partitions()[0])
	write := func(opts batch.Options, conditions storage.AppendOptions, records ...batch.Record) {
		builder := batch.NewBuilder(opts)
		for _, r := range records {
			r.Timestamp = time.Now().UnixMilli()
			builder.Append(r)
		}
		b, err := builder.Build()
		cmd.Must(err)
		_, err = p.AppendAsLeader(b, true, conditions)
		cmd.Must(err)
	}
	if cmd.Cmd == "marker" {
		marker := coordinator.MarkerRecord(cmd.HasArg("commit"), 0)
		write(batch.Options{Producer: &batch.Producer{ID: 1, BaseSequence: -1}, Transactional: true, Control: true},
			storage.AppendOptions{Coordinator: true}, batch.Record{Key: marker.Key, Value: marker.Value})
		return
	}
	for _, size := range cmd.CmdArgs[1:] {
		if size.Key == "txn" {
			continue
		}
		end, _ := p.HighWatermark()
		records := make([]batch.Record, cmd.Number(size.Key))
		for i := range records {
			records[i].Value = fmt.Appendf(nil, "v%d", end+int64(i))
		}
		var opts batch.Options
		if cmd.HasArg("txn") {
			opts = batch.Options{Producer: &batch.Producer{ID: 1, BaseSequence: s.sequence}, Transactional: true}
			s.sequence += int32(len(records))
		}
		write(opts, storage.AppendOptions{Verified: true}, records...)
	}
}

// session returns the session for a member's request, or prints the error and returns nil.
func (s *script) session(cmd scripttest.Command, epoch int32, add, forget []sharestate.Partition) (x *share.Session) {
	name := cmd.Word(0)
	m := s.members[name]
	if m == nil {
		m = new(member)
		m.connection, m.disconnect = context.WithCancel(cmd.T.Context())
		s.members[name] = m
	}
	if epoch != share.CloseEpoch {
		epoch = int32(cmd.Int("epoch", int(m.epoch)))
	}
	var err error
	if epoch == share.OpenEpoch && cmd.Cmd == "fetch" {
		x, err = s.service.Open(m.connection, "g", name, add)
	} else {
		x, err = s.service.Continue("g", name, epoch, add, forget)
	}
	if err != nil {
		s.Printf("%s %s: %s", cmd.Cmd, name, scripttest.Code(err))
		return nil
	}
	m.epoch = epoch + 1
	return x
}

func authorizer(cmd scripttest.Command) func(string) bool {
	denied := cmd.HasArg("denied")
	return func(string) bool { return !denied }
}

func (s *script) fetch(cmd scripttest.Command, add []sharestate.Partition) {
	var forget []sharestate.Partition
	if cmd.HasArg("forget") {
		add, forget = nil, add
	}
	x := s.session(cmd, share.OpenEpoch, add, forget)
	if x == nil {
		return
	}
	acquire := x.Fetch(share.FetchRequest{
		MaxRecords: int64(cmd.Int("max", 500)), BatchSize: 500, Strict: cmd.HasArg("strict"),
		MinBytes: cmd.Int("min-bytes", 1), MaxBytes: cmd.Int("max-bytes", 1<<20),
		Deadline: time.Now().Add(cmd.Duration(cmd.Text("wait", "1s"))), Authorized: authorizer(cmd),
	})
	s.Do("fetch "+cmd.Word(0), func(ctx context.Context) string {
		var results []string
		for _, f := range acquire(ctx) {
			results = append(results, name(f.Partition)+" "+unless(f.Err, "%s", describeFetched(f)))
		}
		if slices.Sort(results); results == nil {
			return "no partitions"
		}
		return strings.Join(results, "; ")
	})
}

// describeFetched prints the acquired ranges, and the offsets of the batches in the response.
func describeFetched(f share.Fetched) string {
	if f.Records == nil {
		return "no records"
	}
	defer f.Records.Release()
	text := "acquired"
	for _, r := range f.Acquired {
		text += fmt.Sprintf(" %d..%d#%d", r.First, r.Last, r.DeliveryCount)
	}
	text += " in batches"
	data, err := f.Records.Bytes()
	for err == nil && len(data) > 0 {
		var b batch.Batch
		if b, data, err = batch.Next(data); err == nil {
			text += fmt.Sprintf(" %d..%d", b.BaseOffset(), b.LastOffset())
		}
	}
	return unless(err, "%s", text)
}

var ackTypes = map[string]int8{"accept": inflight.Accept, "release": inflight.Release, "reject": inflight.Reject, "renew": inflight.Renew}

func (s *script) acknowledge(cmd scripttest.Command, id sharestate.Partition) {
	var acks []inflight.Ack
	for _, arg := range cmd.CmdArgs {
		if first, last, ok := strings.Cut(arg.Key, ".."); ok {
			kind, known := ackTypes[arg.Vals[0]]
			if !known {
				cmd.Fatalf(cmd.T, "unknown acknowledgement type %q", arg.Vals[0])
			}
			acks = append(acks, inflight.Ack{First: int64(cmd.Number(first)), Last: int64(cmd.Number(last)), Types: []int8{kind}})
		}
	}
	if x := s.session(cmd, share.OpenEpoch, nil, nil); x != nil {
		confirmation := x.Acknowledge(id, acks, true, authorizer(cmd))
		s.Do("ack "+cmd.Word(0), func(ctx context.Context) string { return scripttest.Code(confirmation.Wait(ctx)) })
	}
}

// printStats prints broker 1's numbers that are not zero.
func (s *script) printStats() {
	stats := s.service.Stats()
	counts := map[string]int64{
		"sessions": int64(stats.Sessions), "session-partitions": int64(stats.SessionPartitions), "evictions": stats.Evictions,
		"in-flight": stats.InFlight, "loads": stats.Loads, "writes": stats.Writes, "lock-timeouts": stats.LockTimeouts,
		"accepted": stats.Accepted, "released": stats.Released, "rejected": stats.Rejected, "renewed": stats.Renewed,
		"dead-letters": stats.DeadLetters, "dead-letter-failures": stats.DeadLetterFailures,
	}
	text := "stats:"
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		if counts[name] != 0 {
			text += fmt.Sprintf(" %s=%d", name, counts[name])
		}
	}
	s.Printf("%s", text)
}

func name(id sharestate.Partition) string {
	return fmt.Sprintf("%s-%d", scripttest.TopicName(id.TopicID), id.Index)
}

func code(n int16) string { return scripttest.Code(protocol.Error(n)) }

// unless formats a result, or returns the code of err.
func unless(err error, format string, args ...any) string {
	if protocol.CodeOf(err) != protocol.None {
		return scripttest.Code(err)
	}
	return fmt.Sprintf(format, args...)
}

// each formats one result per partition.
func each[T any](ids []sharestate.Partition, results []T, format func(T) string) string {
	texts := make([]string, len(ids))
	for i, id := range ids {
		texts[i] = name(id) + " " + format(results[i])
	}
	return strings.Join(texts, "; ")
}
