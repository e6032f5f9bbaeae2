package txnstate

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/statelimit"
	"github.com/klamm/klamm/protocol"
)

// world stands in for the engine: it appends, runs timers, and prints what happens.
type world struct {
	cfg        Config
	m          *Machine
	now        time.Time
	log        []coordinator.Record
	timers     map[string]dueTimer
	tokens     coordinator.Token
	level      int16
	nextID     int64
	noIDs      bool
	unwritable bool
	out        strings.Builder
}

type dueTimer struct {
	at    time.Time
	event any
}

func newWorld(memory int64) *world {
	w := &world{now: time.UnixMilli(1000), level: 2, nextID: 100}
	w.cfg = Config{
		Expiration: time.Hour, ExpirationCheck: time.Hour, CompletionWait: 100 * time.Millisecond, Memory: statelimit.New(memory),
		Level: func() int16 { return w.level },
		NextProducerID: func() (int64, bool) {
			if !w.noIDs {
				w.nextID++
			}
			return w.nextID - 1, !w.noIDs
		},
		WriteMarkers: func(_ coordinator.Shard, m Markers) {
			fmt.Fprintf(&w.out, "markers %s %d/%d commit=%t version=%d %v\n", m.TransactionalID, m.Producer.ID, m.Producer.Epoch, m.Commit, m.Version, m.Partitions)
		},
	}
	w.load()
	return w
}

func (w *world) load() {
	if w.m != nil {
		w.m.Release()
	}
	w.m, w.timers = NewMachine(w.cfg, zerolog.Nop()), make(map[string]dueTimer)
	for _, r := range w.log {
		w.m.Replay(r)
	}
	w.follow(w.m.Loaded(w.now))
}

func (w *world) submit(event any) {
	w.tokens++
	w.follow(w.m.Handle(w.now, w.tokens, event))
}

func (w *world) follow(o coordinator.Outcome) {
	var err error
	if len(o.Records) > 0 && w.unwritable {
		err, o.Records = protocol.ErrCoordinatorNotAvailable, nil
	}
	for _, r := range o.Records {
		w.append(r)
		if !o.Applied {
			w.m.Replay(r)
		}
	}
	for _, t := range o.Timers {
		if w.timers[t.Key] = (dueTimer{w.now.Add(t.After), t.Event}); t.Event == nil {
			delete(w.timers, t.Key)
		}
	}
	for _, r := range o.Replies {
		if err != nil && o.Then == nil {
			r.Answer, r.Err = nil, err
		}
		fmt.Fprintf(&w.out, "reply %d: %s", r.To, protocol.CodeOf(r.Err).Error())
		if r.Answer != nil {
			fmt.Fprintf(&w.out, " %v", r.Answer)
		}
		w.out.WriteString("\n")
	}
	if o.AfterCommit != nil {
		o.AfterCommit(coordinator.Shard{})
	}
	if o.Then != nil {
		w.follow(o.Then(err))
	}
}

func (w *world) append(r coordinator.Record) {
	w.log = append(w.log, r)
	x, err := decodeValue(r.Value)
	if err != nil {
		fmt.Fprintf(&w.out, "record %s: %d bytes\n", r.Key[4:], len(r.Value))
		return
	}
	fmt.Fprintf(&w.out, "record %s: v%d %s %d/%d previous=%d next=%d version=%d %v\n",
		r.Key[4:], r.Value[1], x.state, x.producer.ID, x.producer.Epoch, x.previousID, x.nextID, x.version, x.partitions)
}

func (w *world) advance(d time.Duration) {
	for end := w.now.Add(d); ; {
		key := slices.MinFunc(slices.Collect(maps.Keys(w.timers)), func(a, b string) int {
			return cmp.Or(w.timers[a].at.Compare(w.timers[b].at), cmp.Compare(a, b))
		})
		t := w.timers[key]
		if t.at.After(end) {
			w.now = end
			return
		}
		delete(w.timers, key)
		w.now = t.at
		w.follow(w.m.Handle(w.now, coordinator.NoToken, t.event))
	}
}

// run does one line of a script: COMMAND [ID [PRODUCER/EPOCH] [WORDS]].
func (w *world) run(line string) {
	words := append(strings.Fields(line), "", "")
	id, producer, has := words[1], NoProducer, func(word string) bool { return slices.Contains(words[2:], word) }
	_, _ = fmt.Sscanf(words[2], "%d/%d", &producer.ID, &producer.Epoch) // it is optional
	var partitions []protocol.TopicPartition
	for _, word := range words[2:] {
		if topic, partition, ok := strings.Cut(word, "-"); ok {
			partitions = append(partitions, protocol.TopicPartition{Topic: topic, Partition: int32(partition[0] - '0')})
		}
	}
	number, _ := strconv.Atoi(id)
	switch words[0] {
	case "init":
		w.submit(Init{TransactionalID: id, TimeoutMs: 60_000, Expected: producer, Attempt: uint64(w.tokens) + 1})
	case "undelivered":
		w.submit(InitFailed{TransactionalID: id, Attempt: max(uint64(w.tokens), 1)})
	case "add":
		w.submit(Add{TransactionalID: id, Producer: producer, Partitions: partitions, EpochBump: has("v2")})
	case "verify":
		w.submit(Verify{TransactionalID: id, Producer: producer, Partitions: partitions})
	case "commit", "abort":
		w.submit(End{TransactionalID: id, Producer: producer, Commit: words[0] == "commit", EpochBump: has("v2")})
	case "written":
		w.follow(w.m.Handle(w.now, coordinator.NoToken, MarkersWritten{id}))
	case "describe":
		w.submit(Describe{id})
	case "stored": // an ID that another coordinator has written
		x := transaction{producer: producer, previousID: producer.ID, nextID: -1, timeoutMs: 60_000, startMs: -1, updateMs: w.now.UnixMilli()}
		if r := x.record(id, w.level); has("garbled") {
			w.append(coordinator.Record{Key: r.Key, Value: r.Value[:9]})
		} else {
			w.append(r)
		}
		w.load()
	case "load":
		w.load()
	case "wait":
		w.advance(time.Duration(number) * time.Millisecond)
	case "level":
		w.level = int16(number)
	case "writable":
		w.unwritable = id == "no"
	case "producer-ids":
		w.noIDs = id == "no"
	default:
		panic("unknown command in " + line)
	}
}

// Each block of a file is a script for a new machine. Replies are numbered by request.
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata/scripts", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			memory := int64(math.MaxInt32)
			d.MaybeScanArgs(t, "memory", &memory)
			w := newWorld(memory)
			for line := range strings.Lines(d.Input) {
				fmt.Fprintf(&w.out, "> %s\n", strings.TrimSpace(line))
				w.run(line)
			}
			return w.out.String()
		})
	})
}
