package txn_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/coordinator/group"
	"github.com/klamm/klamm/broker/internal/proof"
	"github.com/klamm/klamm/broker/internal/scripttest"
	"github.com/klamm/klamm/broker/internal/txn"
	"github.com/klamm/klamm/broker/internal/txn/txnstate"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// TestScripts runs the service of broker 1, with its real coordinator and replicas. The other
// brokers are fakes (peers_test.go). Besides those of package scripttest, the commands are:
//
//	init ID [timeout=1m]                  InitProducerId
//	add ID t-0... [verify]                AddPartitionsToTxn
//	end ID commit|abort                   EndTxn
//	produce ID t-0...                     a transactional Produce with one record per partition
//	marker ID commit|abort t-0...         WriteTxnMarkers, with [coordinator-epoch=N]
//	commit-offset ID OFFSET               TxnOffsetCommit for group g and partition t-0
//	fetch-offset                          OffsetFetch for the same, with RequireStable
//	describe ID, list, list-proven, stats
//	producer ID PRODUCER_ID EPOCH         sets a producer that another coordinator has issued
//	remote ID STATE [t-0...] [own-epoch]  sets how other coordinators describe it; "unknown" omits it
//	verification on|off                   transaction.partition.verification.enable
//	producer-ids on|off                   whether the controller allocates producer IDs
//
// A command uses the producer that its ID last received, unless it has epoch=N. With the argument
// v2, the producer has one epoch per transaction (KIP-890).
func TestScripts(t *testing.T) {
	scripttest.Run(t, "testdata", func(c *scripttest.Cluster) func(scripttest.Command) { return newScript(c).run })
}

type script struct {
	*scripttest.Cluster
	service   *txn.Service
	groups    *coordinator.Coordinator
	ids       producerIDs
	peers     peers
	producers map[string]*atomic.Pointer[txnstate.Producer]
	sequences map[string]int32 // by producer and partition
}

func newScript(c *scripttest.Cluster) *script {
	s := &script{Cluster: c, peers: peers{c: c}, producers: make(map[string]*atomic.Pointer[txnstate.Producer]), sequences: make(map[string]int32)}
	replicas := c.Replicas(1)
	s.groups = coordinator.New(coordinator.Config{
		Topic: protocol.OffsetsTopic, Node: 1,
		NewMachine: func(int32) coordinator.Machine {
			return group.NewMachine(group.Config{Retention: time.Hour, RetentionCheck: time.Hour}, c.Logger())
		},
		Partition: func(id protocol.UUID, index int32) (coordinator.Partition, bool) {
			return replicas.Partition(id, index)
		},
	}, c.Logger())
	s.service = txn.New(txn.Config{
		Transactions: config.Transactions{
			MaxTimeout: 15 * time.Minute, IDExpiration: 24 * time.Hour, IDExpirationCheck: time.Hour,
			ConcurrentWait: 100 * time.Millisecond, RetryBackoff: 35 * time.Millisecond, // no retry coincides with a timeout
		},
		Node: 1, OffsetsPartitions: 1, MemoryBytes: 1 << 20, Replicas: func() *replica.Manager { return replicas },
		Groups: s.groups, ProducerIDs: &s.ids, Dial: c.Dial(s.peers.serve), CatchUp: func(context.Context) error { return nil },
	}, c.Logger())
	c.Start(s.groups.Run, s.groups.Apply)
	c.Start(s.service.Run, s.service.Apply)
	return s
}

// producerIDs allocates producer IDs from 1.
type producerIDs struct {
	last      atomic.Int64
	available atomic.Pointer[chan struct{}] // set while there are none, and closed when that ends
}

func (p *producerIDs) TryNext() (int64, bool) {
	if p.available.Load() != nil {
		return 0, false
	}
	return p.last.Add(1), true
}

func (p *producerIDs) Wait(ctx context.Context) error {
	if available := p.available.Load(); available != nil {
		select {
		case <-*available:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

func (s *script) run(cmd scripttest.Command) {
	switch cmd.Cmd {
	case "list":
		s.Do("list", func(ctx context.Context) string { return s.list(ctx, proof.None) })
	case "list-proven":
		s.Do("list", func(ctx context.Context) string { return s.list(ctx, proof.Fresh) })
	case "stats":
		s.Do("stats", s.stats)
	case "fetch-offset":
		s.Do("offset", s.fetchOffset)
	case "verification":
		s.service.SetVerification(cmd.Word(0) == "on")
	case "producer-ids":
		if cmd.Word(0) == "off" {
			s.ids.available.Store(new(make(chan struct{})))
		} else {
			close(*s.ids.available.Swap(nil))
		}
	default:
		s.runForID(cmd, cmd.Word(0))
	}
}

func (s *script) runForID(cmd scripttest.Command, id string) {
	if s.producers[id] == nil {
		s.producers[id] = new(atomic.Pointer[txnstate.Producer])
		s.producers[id].Store(&txnstate.NoProducer)
	}
	current := s.producers[id]
	w := txn.Writer{TransactionalID: id, Producer: *current.Load(), EpochBump: cmd.HasArg("v2")}
	w.Producer.Epoch = int16(cmd.Int("epoch", int(w.Producer.Epoch)))
	received := func(p txnstate.Producer, err error) string {
		if err != nil {
			return code(err)
		}
		current.Store(&p)
		return "producer " + producer(p.ID, p.Epoch)
	}
	name, partitions, commit := cmd.Cmd+" "+id, cmd.Partitions(), cmd.HasArg("commit")
	switch cmd.Cmd {
	case "init":
		e := txnstate.Init{TransactionalID: id, TimeoutMs: int32(cmd.Duration(cmd.Text("timeout", "1m")).Milliseconds()), Expected: txnstate.NoProducer}
		s.Do(name, func(ctx context.Context) string { return received(s.service.Init(ctx, e)) })
	case "add":
		e, verify := txnstate.Add{TransactionalID: id, Producer: w.Producer, Partitions: partitions, EpochBump: w.EpochBump}, cmd.HasArg("verify")
		s.Do(name, func(ctx context.Context) string {
			return results(partitions, s.service.AddPartitions(ctx, e, verify)(ctx))
		})
	case "end":
		e := txnstate.End{TransactionalID: id, Producer: w.Producer, Commit: commit, EpochBump: w.EpochBump}
		s.Do(name, func(ctx context.Context) string { return received(s.service.End(e)(ctx)) })
	case "produce":
		s.Do(name, func(ctx context.Context) string { return s.produce(ctx, w, partitions) })
	case "marker":
		m := txn.Marker{Producer: w.Producer, Commit: commit, CoordinatorEpoch: int32(cmd.Int("coordinator-epoch", 0)), EpochBump: w.EpochBump, Partitions: partitions}
		s.Do(name, func(ctx context.Context) string {
			return results(partitions, s.service.WriteMarkers([]txn.Marker{m})(ctx)[0])
		})
	case "commit-offset":
		offsets := []group.NewOffset{{TopicIDPartition: consumed, Offset: int64(cmd.Number(cmd.Word(1))), LeaderEpoch: -1}}
		s.Do(name, func(ctx context.Context) string {
			committed, err := s.service.CommitOffsets(ctx, w, group.Commit{Group: "g", Generation: -1, RetentionMs: -1, Offsets: offsets})
			if err == nil {
				err = committed[0].Err
			}
			return code(err)
		})
	case "describe":
		s.Do(name, func(ctx context.Context) string {
			d, err := s.service.Describe(ctx, id, proof.None)
			if err != nil {
				return code(err)
			}
			return describe(d)
		})
	case "producer":
		current.Store(&txnstate.Producer{ID: int64(cmd.Number(cmd.Word(1))), Epoch: int16(cmd.Number(cmd.Word(2)))})
	case "remote":
		s.peers.describe(cmd, w)
	default:
		cmd.Fatalf(cmd.T, "unknown command %q", cmd.Cmd)
	}
}

// produce does what the Produce handler does with a transactional request.
func (s *script) produce(ctx context.Context, w txn.Writer, partitions []protocol.TopicPartition) string {
	writes, codes := make([]txn.Write, len(partitions)), make([]protocol.Error, len(partitions))
	for i, tp := range partitions {
		writes[i] = txn.Write{Partition: s.Replica(1, tp), BaseSequence: s.sequences[fmt.Sprint(w.Producer, tp)]}
	}
	s.service.Admit(ctx, w, writes)
	for i, write := range writes {
		err := write.Err
		if err == nil {
			err = appendRecord(w.Producer, write)
		}
		if codes[i] = protocol.CodeOf(err); err == nil {
			s.sequences[fmt.Sprint(w.Producer, partitions[i])]++
		}
	}
	return results(partitions, codes)
}

func appendRecord(p txnstate.Producer, write txn.Write) error {
	builder := batch.NewBuilder(batch.Options{Producer: &batch.Producer{ID: p.ID, Epoch: p.Epoch, BaseSequence: write.BaseSequence}, Transactional: true})
	builder.Append(batch.Record{Timestamp: time.Now().UnixMilli()})
	b, err := builder.Build()
	if err == nil {
		_, err = write.Partition.AppendAsLeader(b, true, write.Options)
	}
	return err
}

// consumed is the partition whose offsets the scripts commit.
var consumed = group.TopicIDPartition{Topic: "t"}

func (s *script) fetchOffset(ctx context.Context) string {
	found, err := s.groups.Submit(0, group.Fetch{Group: "g", Partitions: []group.TopicIDPartition{consumed}, RequireStable: true}).Wait(ctx)
	if err != nil {
		return code(err)
	}
	if offset := found.([]group.FoundOffset)[0]; !offset.Unstable {
		return fmt.Sprint(offset.Offset)
	}
	return "unstable"
}

func (s *script) list(ctx context.Context, level proof.Level) string {
	all, err := s.service.List(ctx, func(*txnstate.Description) bool { return true }, level)
	var lines []string
	for _, d := range all.Found {
		lines = append(lines, "\n  "+d.TransactionalID+": "+describe(d))
	}
	slices.Sort(lines)
	return code(err) + strings.Join(lines, "")
}

// stats prints the numbers that are not zero.
func (s *script) stats(ctx context.Context) string {
	stats := s.service.Stats(ctx)
	counts := maps.Clone(stats.IDs)
	maps.Copy(counts, map[string]int{
		"loads": stats.Loads, "delayed-markers": stats.DelayedMarkers, "resolved": int(stats.Resolved),
		"problems":      len(s.service.Problems()),
		"verifications": int(stats.Verifications), "verification-failures": int(stats.VerificationFailures),
	})
	var fields []string
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		if counts[name] != 0 {
			fields = append(fields, fmt.Sprintf("%s=%d", name, counts[name]))
		}
	}
	return strings.Join(append(fields, fmt.Sprint("late=", stats.Late)), " ")
}

func code(err error) string { return scripttest.Code(txn.CodeOf(err)) }

func producer(id int64, epoch int16) string { return fmt.Sprintf("%d/%d", id, epoch) }

func describe(d txnstate.Description) string {
	return fmt.Sprintf("%s, producer %s, partitions %v", d.State, producer(d.Producer.ID, d.Producer.Epoch), d.Partitions)
}

func results(partitions []protocol.TopicPartition, codes []protocol.Error) string {
	texts := make([]string, len(codes))
	for i := range codes {
		texts[i] = partitions[i].String() + " " + code(codes[i])
	}
	return strings.Join(texts, ", ")
}
