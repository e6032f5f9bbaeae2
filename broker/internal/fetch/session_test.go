package fetch

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/protocol"
)

// sessionWorld runs sessions without a broker. A script sets each partition's high watermark, and a
// fetch below it returns records.
type sessionWorld struct {
	sessions *sessionCache
	now      time.Time
	end      map[string]int64 // high watermark by "topic-partition"
	broken   map[string]bool  // partitions that return an error
}

func newSessionWorld(slots int) *sessionWorld {
	w := &sessionWorld{
		sessions: newSessionCache(slots, 100, 2*time.Minute), now: time.Unix(0, 0),
		end: map[string]int64{}, broken: map[string]bool{},
	}
	next := int32(0)
	w.sessions.newID = func() int32 { next++; return next }
	return w
}

// fetch passes one request through the cache. It returns the session ID and the partitions of the
// response.
func (w *sessionWorld) fetch(req *kmsg.FetchRequest, follower bool) (int32, []string, error) {
	run := &fetchRun{byID: req.Version >= 13, follower: follower}
	if err := w.sessions.begin(run, req, w.now); err != nil {
		return 0, nil, err
	}
	for i := range run.items {
		w.read(&run.items[i])
	}
	id, err := w.sessions.finish(run, w.now)
	if err != nil {
		return id, nil, err
	}
	var sent []string
	for i := range run.items {
		it := &run.items[i]
		if it.unchanged {
			continue
		}
		text := fmt.Sprintf("%s-%d", it.key.name, it.key.partition)
		switch {
		case it.err != nil:
			text += ":error"
		case it.size > 0:
			text += fmt.Sprintf(":%d..%d", it.params.offset, it.fetched.HighWatermark)
		default:
			text += fmt.Sprintf(":hw=%d", it.fetched.HighWatermark)
		}
		sent = append(sent, text)
	}
	return id, sent, nil
}

func (w *sessionWorld) read(it *fetchItem) {
	name := fmt.Sprintf("%s-%d", it.key.name, it.key.partition)
	if w.broken[name] {
		it.err = protocol.ErrUnknownTopicOrPartition
		return
	}
	it.fetched = replica.Fetched{HighWatermark: w.end[name]}
	if it.params.offset < w.end[name] {
		it.size = 1
	}
}

// TestFetchSessions runs testdata/session.
func TestFetchSessions(t *testing.T) {
	datadriven.Walk(t, "testdata/session", func(t *testing.T, path string) {
		w := newSessionWorld(2)
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			switch d.Cmd {
			case "fetch":
				return w.runFetch(t, d)
			case "set":
				for _, f := range strings.Fields(d.Input) {
					name, value, _ := strings.Cut(f, "=")
					w.broken[name] = value == "error"
					if value != "error" {
						w.end[name] = parseInt(t, value)
					}
				}
				return ""
			case "sleep":
				length, err := time.ParseDuration(strings.TrimSpace(d.Input))
				if err != nil {
					t.Fatal(err)
				}
				w.now = w.now.Add(length)
				return ""
			case "sessions":
				return fmt.Sprintf("%v\n", slices.Sorted(maps.Keys(w.sessions.byID)))
			}
			d.Fatalf(t, "unknown command")
			return ""
		})
	})
}

// runFetch reads session, epoch, version and the partitions: topic-partition@offset,
// or -topic-partition to forget one.
func (w *sessionWorld) runFetch(t *testing.T, d *datadriven.TestData) string {
	req := kmsg.NewPtrFetchRequest()
	version, id, epoch := 12, 0, 0
	d.MaybeScanArgs(t, "version", &version)
	d.MaybeScanArgs(t, "session", &id)
	d.MaybeScanArgs(t, "epoch", &epoch)
	req.Version, req.SessionID, req.SessionEpoch = int16(version), int32(id), int32(epoch)
	for _, f := range strings.Fields(d.Input) {
		if rest, forget := strings.CutPrefix(f, "-"); forget {
			topic, partition, _ := strings.Cut(rest, "-")
			req.ForgottenTopics = append(req.ForgottenTopics, kmsg.FetchRequestForgottenTopic{
				Topic: topic, Partitions: []int32{int32(parseInt(t, partition))},
			})
			continue
		}
		name, offset, _ := strings.Cut(f, "@")
		topic, partition, _ := strings.Cut(name, "-")
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset = int32(parseInt(t, partition)), parseInt(t, offset)
		req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}})
	}
	session, sent, err := w.fetch(req, d.HasArg("follower"))
	if err != nil {
		return fmt.Sprintf("%s, session %d\n", protocol.CodeOf(err), session)
	}
	return fmt.Sprintf("session %d: %s\n", session, strings.Join(sent, " "))
}

func parseInt(t *testing.T, s string) int64 {
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// TestSessionAgainstModel compares incremental responses with a model of what the client has
// received. A response must include exactly the changed partitions.
func TestSessionAgainstModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newSessionWorld(10)
		const partitions = 4
		offsets := map[int32]int64{}
		sent := map[string]string{}
		session, epoch := int32(0), int32(0)
		for range rapid.IntRange(1, 15).Draw(t, "steps") {
			for p := range int32(partitions) {
				if rapid.Bool().Draw(t, "append") {
					w.end[fmt.Sprintf("t-%d", p)]++
				}
			}
			req := kmsg.NewPtrFetchRequest()
			req.Version, req.SessionID, req.SessionEpoch = 12, session, epoch
			topic := kmsg.FetchRequestTopic{Topic: "t"}
			for p := range int32(partitions) {
				_, known := offsets[p]
				if known && !rapid.Bool().Draw(t, "list") {
					continue
				}
				part := kmsg.NewFetchRequestTopicPartition()
				part.Partition = p
				part.FetchOffset = rapid.Int64Range(0, w.end[fmt.Sprintf("t-%d", p)]).Draw(t, "offset")
				offsets[p] = part.FetchOffset
				topic.Partitions = append(topic.Partitions, part)
			}
			req.Topics = append(req.Topics, topic)
			id, got, err := w.fetch(req, false)
			if err != nil || id == 0 {
				t.Fatalf("session %d, %v", id, err)
			}
			var want []string
			for p, offset := range offsets {
				name := fmt.Sprintf("t-%d", p)
				hw := fmt.Sprint(w.end[name])
				switch {
				case offset < w.end[name]:
					want = append(want, fmt.Sprintf("%s:%d..%s", name, offset, hw))
				case sent[name] != hw:
					want = append(want, fmt.Sprintf("%s:hw=%s", name, hw))
				}
				sent[name] = hw
			}
			slices.Sort(got)
			slices.Sort(want)
			if !slices.Equal(got, want) {
				t.Fatalf("sent %v, want %v", got, want)
			}
			session, epoch = id, nextFetchEpoch(epoch)
		}
	})
}

func sessionFetch(id, epoch int32, topic string, partitions int32) *kmsg.FetchRequest {
	wanted := kmsg.FetchRequestTopic{Topic: topic}
	for p := range partitions {
		wanted.Partitions = append(wanted.Partitions, kmsg.FetchRequestTopicPartition{Partition: p})
	}
	return &kmsg.FetchRequest{Version: 12, SessionID: id, SessionEpoch: epoch, Topics: []kmsg.FetchRequestTopic{wanted}}
}

func TestPartitionsOfAllSessionsAreLimited(t *testing.T) {
	w := newSessionWorld(10) // and 100 partitions
	first, _, _ := w.fetch(sessionFetch(0, 0, "a", 60), false)
	if id, sent, err := w.fetch(sessionFetch(0, 0, "b", 60), false); first == 0 || id != 0 || len(sent) != 60 || err != nil {
		t.Errorf("beyond the limit: session %d, %d partitions, %v; want a full response without a session", id, len(sent), err)
	}
	if _, _, err := w.fetch(sessionFetch(first, 1, "c", 40), false); err != nil {
		t.Errorf("growing to the limit: %v", err)
	}
	if _, _, err := w.fetch(sessionFetch(first, 2, "d", 1), false); protocol.CodeOf(err) != protocol.ErrFetchSessionIDNotFound {
		t.Errorf("growing past the limit: %v", err)
	}
	for _, follower := range []bool{false, true} { // the follower displaces the consumer
		if id, _, _ := w.fetch(sessionFetch(0, 0, "b", 100), follower); id == 0 {
			t.Errorf("follower %v got no session", follower)
		}
	}
}

func TestFullCacheEvictsByLastUseWithoutASearch(t *testing.T) {
	w := newSessionWorld(5)
	w.sessions.byID[-1] = nil // It takes a slot, and a search of all sessions would panic here.
	open := func(follower bool) int32 {
		w.now = w.now.Add(time.Second)
		id, _, _ := w.fetch(sessionFetch(0, 0, "t", 1), follower)
		return id
	}
	mustHave := func(after string, want ...int32) {
		t.Helper()
		if got := slices.Sorted(maps.Keys(w.sessions.byID))[1:]; !slices.Equal(got, want) {
			t.Errorf("after %s the sessions are %v, want %v", after, got, want)
		}
	}
	for _, follower := range []bool{true, false, false, false} {
		open(follower)
	}
	open(false)
	mustHave("a consumer's request", 1, 2, 3, 4)
	if _, _, err := w.fetch(sessionFetch(2, 1, "t", 1), false); err != nil {
		t.Fatal(err)
	}
	open(true)
	mustHave("a follower's request", 1, 2, 4, 5)
	w.now = w.now.Add(time.Hour)
	open(false)
	open(false)
	mustHave("an idle hour", 2, 5, 6, 7)
}
