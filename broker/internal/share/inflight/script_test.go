package inflight

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/klamm/klamm/broker/internal/share/sharestate"
)

var (
	stateNames = []string{"available", "acquired", "acknowledged", "archiving", "archived"}
	ackTypes   = map[string]int8{"gap": Gap, "accept": Accept, "release": Release, "reject": Reject, "renew": Renew, "unknown": 9}
)

// fetch plans, reads from log as storage does, and acquires.
func fetch(w *Window, now time.Time, d Demand, rules Rules, log []LogBatch) []Range {
	from, to, ok := w.Plan(d, rules)
	if !ok {
		return nil
	}
	return w.Acquire(now, d, rules, from, read(log, from, to))
}

func read(log []LogBatch, from, to int64) (batches []LogBatch) {
	for _, b := range log {
		if b.Last >= from {
			if batches = append(batches, b); b.Last >= to {
				break
			}
		}
	}
	return batches
}

// script is the state of one file in testdata.
type script struct {
	t     *testing.T
	w     *Window
	rules Rules
	log   []LogBatch
	now   time.Time
	out   strings.Builder
}

// TestScripts runs the files in testdata. Each line of an input is one of the commands in do.
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		s := &script{t: t, now: time.Unix(0, 0), rules: Rules{LockDuration: 30 * time.Second, DeliveryLimit: 5, MaxInFlight: 2000, Renew: true}}
		s.w = Load(sharestate.State{}, s.rules)
		datadriven.RunTest(t, path, func(_ *testing.T, d *datadriven.TestData) string {
			s.out.Reset()
			for line := range strings.Lines(d.Input) {
				words := strings.Fields(line)
				s.do(words[0], words[1:])
			}
			fmt.Fprintf(&s.out, "start %d:", s.w.start)
			for _, r := range s.w.runs {
				fmt.Fprintf(&s.out, " %d-%d %s/%d%s;", r.first, r.last, stateNames[r.state], r.count, strings.TrimRight(" "+r.member, " "))
			}
			return s.out.String()
		})
	})
}

func (s *script) number(text string) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		s.t.Fatal(err)
	}
	return n
}

func (s *script) offsets(text string) (first, last int64) {
	a, b, _ := strings.Cut(text, "-")
	return s.number(a), s.number(b)
}

func (s *script) do(command string, args []string) {
	switch command {
	case "log": // FIRST-LAST[:hidden]...
		for _, arg := range args {
			text, hidden := strings.CutSuffix(arg, ":hidden")
			first, last := s.offsets(text)
			s.log = append(s.log, LogBatch{first, last, hidden})
		}
	case "load": // START FIRST-LAST:STATE:COUNT...
		state := sharestate.State{StartOffset: s.number(args[0])}
		for _, arg := range args[1:] {
			parts := strings.Split(arg, ":")
			first, last := s.offsets(parts[0])
			state.Batches = append(state.Batches, sharestate.Batch{First: first, Last: last, State: sharestate.DeliveryState(s.number(parts[1])), DeliveryCount: int16(s.number(parts[2]))})
		}
		s.w = Load(state, s.rules)
	case "max-in-flight":
		s.rules.MaxInFlight = s.number(args[0])
	case "delivery-limit":
		s.rules.DeliveryLimit = int16(s.number(args[0]))
	case "dead-letters":
		s.rules.DeadLetters = true
	case "no-renew":
		s.rules.Renew = false
	case "fetch", "fetch-strict": // MEMBER MAX-RECORDS [BATCH-SIZE]
		d := Demand{Member: args[0], MaxRecords: s.number(args[1]), BatchSize: s.number(args[len(args)-1]), Strict: command == "fetch-strict"}
		fmt.Fprintf(&s.out, "%s gets %v\n", d.Member, fetch(s.w, s.now, d, s.rules, s.log))
	case "ack": // MEMBER FIRST-LAST:TYPE[,TYPE...]...
		s.acknowledge(args[0], args[1:])
	case "leave":
		s.w.ReleaseMember(args[0], s.rules)
	case "wait": // SECONDS
		s.now = s.now.Add(time.Duration(s.number(args[0])) * time.Second)
		expired, _ := s.w.Expire(s.now, s.rules)
		fmt.Fprintf(&s.out, "%d locks expired\n", expired)
	case "delete-below":
		s.w.SkipDeleted(s.number(args[0]))
	case "write": // also completes the dead letters
		dirty := s.w.Dirty()
		c := s.w.TakeChanges()
		fmt.Fprintf(&s.out, "dirty=%t reopened=%t start=%d complete=%d batches=%v dead=%v\n", dirty, s.w.TakeReopened(), c.StartOffset, c.Complete, c.Batches, c.DeadLetters)
		s.w.Archive(c.DeadLetters)
	default:
		s.t.Fatalf("unknown command %q", command)
	}
}

func (s *script) acknowledge(member string, args []string) {
	var acks []Ack
	for _, arg := range args {
		text, types, _ := strings.Cut(arg, ":")
		var a Ack
		a.First, a.Last = s.offsets(text)
		for _, name := range strings.FieldsFunc(types, func(r rune) bool { return r == ',' }) {
			a.Types = append(a.Types, ackTypes[name])
		}
		acks = append(acks, a)
	}
	err := Validate(acks, true)
	if err == nil {
		err = s.w.Acknowledge(s.now, member, s.rules, acks)
	}
	if err != nil {
		fmt.Fprintln(&s.out, err)
	}
}
