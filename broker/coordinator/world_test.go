package coordinator

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/internal/memlogs"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// sums is a machine of named sums. A record is a name and an amount.
type sums struct {
	log    []string // what was called, for tests to read
	byName map[string]uint64
	parked map[string]Token
	broken error // what a Then was told
}

type (
	independent struct{ size int }
	stall       struct{ until chan struct{} }
	background  struct{ result chan any }
	add         struct{ name string } // adds 1, answers the sum
	get         struct{ name string }
	park        struct{ name string } // answered by free
	peek        struct{ name string } // like get, but from the committed state
	free        struct{ name string }
	alarm       struct{ after time.Duration } // adds 1 to "alarm" later
	many        struct{ n, size int }         // that many records of that size
	guarded     struct{ size int }            // a record with a Then
	announced   struct{ to chan Shard }       // a record with an AfterCommit
)

func (m *sums) Replay(r Record) {
	if len(r.Value) == 8 {
		m.byName[string(r.Key)] += binary.BigEndian.Uint64(r.Value)
	}
}

func (m *sums) Loaded(time.Time) Outcome { return Outcome{} }

func one(name string) Record {
	return Record{Key: []byte(name), Value: binary.BigEndian.AppendUint64(nil, 1)}
}

func (m *sums) Handle(_ time.Time, to Token, event any) Outcome {
	m.log = append(m.log, fmt.Sprintf("%T", event))
	switch e := event.(type) {
	case add:
		return Outcome{Records: []Record{one(e.name)}, Replies: []Reply{{To: to, Answer: m.byName[e.name] + 1}}}
	case get:
		return Outcome{Replies: []Reply{{To: to, Answer: m.byName[e.name]}}}
	case peek:
		return Outcome{Replies: []Reply{{To: to, Answer: m.byName[e.name], Committed: true}}}
	case park:
		m.parked[e.name] = to
	case free:
		return Outcome{Replies: []Reply{{To: m.parked[e.name], Answer: uint64(7)}, {To: to, Answer: uint64(0)}}}
	case alarm:
		return Outcome{Timers: []Timer{{Key: "a", After: e.after, Event: add{"alarm"}}}, Replies: []Reply{{To: to}}}
	case many:
		o := Outcome{Split: e.n > 1, Replies: []Reply{{To: to, Answer: uint64(e.n)}}}
		for range e.n {
			o.Records = append(o.Records, Record{Key: []byte("big"), Value: make([]byte, e.size)})
		}
		return o
	case independent:
		value := make([]byte, e.size)
		value[7] = 1
		return Outcome{Records: []Record{{Key: []byte("big"), Value: value}}, Replies: []Reply{{To: to, Answer: m.byName["big"]}}}
	case stall:
		<-e.until
	case background:
		return Outcome{Tasks: []func() any{func() any { return <-e.result }}}
	case announced:
		return Outcome{Records: []Record{one("a")}, AfterCommit: func(s Shard) { e.to <- s }}
	case guarded:
		return Outcome{
			Records: []Record{{Key: []byte("big"), Value: make([]byte, e.size)}},
			Then: func(err error) Outcome {
				m.broken = err
				return Outcome{Replies: []Reply{{To: to, Answer: uint64(1)}}}
			},
		}
	}
	return Outcome{}
}

// world is a coordinator on broker 1, over a file system in memory. Its topic is
// "state" by default, which has no barriers.
type world struct {
	logConfig storage.LogConfig
	minInSync int
	confirm   func(context.Context) error // the controller, if it is set before the topic is created
	t         *testing.T
	manager   *replica.Manager
	image     *metadata.Image
	c         *Coordinator
	machines  []*sums
	stop      context.CancelFunc
	done      chan struct{}
}

type confirmedPartition struct {
	*replica.Partition
	w *world
}

func (p confirmedPartition) ConfirmLeader(ctx context.Context, _ protocol.LeaderEpoch) error {
	return p.w.confirm(ctx)
}

var stateID = protocol.UUID{1}

var nopLog = zerolog.Nop()

const maxBatch = 2000

func newWorld(t *testing.T, cfg Config) *world {
	w := &world{t: t, minInSync: 1, logConfig: storage.DefaultLogConfig(), image: metadata.Empty(), done: make(chan struct{})}
	log := zerolog.Nop()
	w.manager = replica.NewManager(replica.Config{
		Node: 1, Store: new(memlogs.Store),
		TopicConfig: func(*metadata.Image, string) replica.TopicConfig {
			return replica.TopicConfig{Log: w.logConfig, MinInSyncReplicas: w.minInSync, MaxMessageBytes: maxBatch}
		},
	}, log)
	cfg.Topic, cfg.Node = cmp.Or(cfg.Topic, "state"), 1
	cfg.NewMachine = func(int32) Machine {
		m := &sums{byName: map[string]uint64{}, parked: map[string]Token{}}
		w.machines = append(w.machines, m)
		return m
	}
	cfg.Partition = func(id protocol.UUID, partition int32) (Partition, bool) {
		p, ok := w.manager.Partition(id, partition)
		if w.confirm != nil {
			return confirmedPartition{p, w}, ok
		}
		return p, ok
	}
	w.c = New(cfg, log)
	ctx, cancel := context.WithCancel(context.Background())
	w.stop = cancel
	go func() {
		defer close(w.done)
		_ = w.c.Run(ctx)
	}()
	return w
}

func (w *world) end() {
	w.stop()
	<-w.done
}

func (w *world) apply(records ...record.Record) {
	w.t.Helper()
	delta := imagetest.Delta(w.t, w.image, records...)
	w.image = delta.Apply(w.image.Offset()+int64(len(records)), 1, 0)
	w.manager.Apply(delta, w.image)
	w.c.Apply(delta, w.image)
}

// topic creates the topic with one partition, led here.
func (w *world) topic(replicas ...protocol.NodeID) {
	w.t.Helper()
	w.apply(&record.Topic{Name: w.c.cfg.Topic, TopicID: stateID},
		&record.Partition{TopicID: stateID, Replicas: replicas, ISR: replicas, Leader: 1})
}

func (w *world) lead(leader protocol.NodeID) {
	w.t.Helper()
	w.apply(&record.PartitionChange{TopicID: stateID, Leader: leader, LeaderRecovery: record.RecoveryUnchanged})
}

func (w *world) partition() *replica.Partition {
	p, ok := w.manager.Partition(stateID, 0)
	if !ok {
		w.t.Fatal("no partition")
	}
	return p
}

// answer waits for a call and says what came.
func answer(c *Call) string {
	ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
	defer cancel()
	v, err := c.Wait(ctx)
	if err != nil {
		return protocol.CodeOf(err).Error()
	}
	return fmt.Sprint(v)
}

// decided says what came of a call by now.
func decided(c *Call) string {
	select {
	case d := <-c.decided:
		c.decided <- d
		return answer(c)
	default:
		return "undecided"
	}
}

func (w *world) expect(event any, want string) {
	w.t.Helper()
	if got := answer(w.c.Submit(0, event)); got != want {
		w.t.Errorf("%T: got %s, want %s", event, got, want)
	}
}

// raw appends a batch as nobody of us would.
func (w *world) raw(b batch.Batch) {
	w.t.Helper()
	if _, err := w.partition().AppendAsLeader(b, true, storage.AppendOptions{}); err != nil {
		w.t.Fatal(err)
	}
}
