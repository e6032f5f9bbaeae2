package sharestate

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/group/grouprecord"
	"github.com/klamm/klamm/broker/internal/statelimit"
	"github.com/klamm/klamm/protocol"
)

// world stands in for the engine, and prints what happens.
type world struct {
	t       *testing.T
	cfg     Config
	m       *Machine
	now     time.Time
	log     []coordinator.Record
	next    int64 // offset
	deleted bool  // the topic
	out     strings.Builder
}

// TestScripts runs the files in testdata/scripts. Each line of an input is a command of do.
// A state is printed as {stateEpoch leaderEpoch startOffset complete [{first last state count}]}.
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata/scripts", func(t *testing.T, path string) {
		w := &world{t: t, now: time.UnixMilli(1000)}
		w.cfg = Config{
			UpdatesPerSnapshot: 3, ColdSnapshotInterval: time.Minute, Memory: statelimit.New(600),
			Exists: func(p Partition) bool { return !w.deleted && p.Index < 5 },
			Prune: func(offset int64) {
				w.log = slices.DeleteFunc(w.log, func(r coordinator.Record) bool { return r.Offset < offset })
				fmt.Fprintf(&w.out, "pruned below %d\n", offset)
			},
		}
		w.m = NewMachine(w.cfg, zerolog.Nop())
		datadriven.RunTest(t, path, func(_ *testing.T, d *datadriven.TestData) string {
			w.out.Reset()
			for line := range strings.Lines(d.Input) {
				words := strings.Fields(line)
				w.do(words[0], words[1:])
			}
			return w.out.String()
		})
	})
}

func (w *world) do(command string, args []string) {
	switch op := slices.Index([]string{"initialize", "read", "write", "delete", "summary"}, command); {
	case op >= 0:
		w.follow(w.m.Handle(w.now, 1, w.request(Operation(op), args)))
	case command == "reload":
		w.m.Release()
		w.m = NewMachine(w.cfg, zerolog.Nop())
		for _, r := range w.log {
			w.m.Replay(r)
		}
		w.follow(w.m.Loaded(w.now))
	case command == "prune":
		w.follow(w.m.Handle(w.now, coordinator.NoToken, pruneDue{}))
	case command == "wait-a-minute":
		w.now = w.now.Add(time.Minute)
		w.follow(w.m.Handle(w.now, coordinator.NoToken, coldSnapshotDue{}))
	case command == "delete-topic":
		w.deleted = true
	case command == "corrupt-last-record":
		w.log[len(w.log)-1].Value = []byte{0, 0, 1}
	default:
		w.t.Fatalf("unknown command %q", command)
	}
}

// request parses PARTITION [state=N] [leader=N] [start=N] [complete=N] [FIRST:LAST:STATE:COUNT...].
func (w *world) request(op Operation, args []string) Request {
	number := func(text string) int64 {
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			w.t.Fatal(err)
		}
		return n
	}
	r := Request{Operation: op, Key: Key{"g", Partition{Index: int32(number(args[0]))}}}
	for _, arg := range args[1:] {
		switch name, value, _ := strings.Cut(arg, "="); name {
		case "state":
			r.StateEpoch = int32(number(value))
		case "leader":
			r.LeaderEpoch = protocol.LeaderEpoch(number(value))
		case "start":
			r.StartOffset = number(value)
		case "complete":
			r.Complete = int32(number(value))
		default:
			f := strings.Split(arg, ":")
			r.Batches = append(r.Batches, Batch{number(f[0]), number(f[1]), DeliveryState(number(f[2])), int16(number(f[3]))})
		}
	}
	return r
}

func (w *world) follow(o coordinator.Outcome) {
	for _, r := range o.Records {
		r.Offset, w.next = w.next, w.next+1
		w.log = append(w.log, r)
		w.m.Replay(r)
		kind, key, _ := decodeKey(r.Key)
		switch fmt.Fprintf(&w.out, "offset %d: partition %d ", r.Offset, key.Index); {
		case r.Value == nil:
			fmt.Fprintln(&w.out, "tombstone")
		case kind == snapshotType:
			v, _ := grouprecord.Decode[snapshotValue](r.Value)
			fmt.Fprintf(&w.out, "snapshot %d start=%d %v\n", v.SnapshotEpoch, v.StartOffset, v.StateBatches)
		default:
			v, _ := grouprecord.Decode[updateValue](r.Value)
			fmt.Fprintf(&w.out, "update leader=%d start=%d %v\n", v.LeaderEpoch, v.StartOffset, v.StateBatches)
		}
	}
	for _, r := range o.Replies {
		if state := r.Answer.(State); r.Err != nil {
			fmt.Fprintln(&w.out, r.Err)
		} else if text := fmt.Sprint(state); text != fmt.Sprint(State{}) {
			fmt.Fprintln(&w.out, text)
		}
	}
	if o.AfterCommit != nil {
		o.AfterCommit(coordinator.Shard{})
	}
}
