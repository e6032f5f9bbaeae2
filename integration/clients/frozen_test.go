//go:build integration

package clients

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/checkout"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// failoverSettings returns the lines of the code block under a heading of docs/develop/client-faults.md.
func failoverSettings(t *testing.T, heading string) []string {
	page := check.ReadFile(t, checkout.Path(t, "docs/develop/client-faults.md"))
	block := regexp.MustCompile("(?s)### " + heading + "\n\n```\\w+\n(.*?)\n```").FindSubmatch(page)
	if block == nil {
		t.Fatalf("docs/develop/client-faults.md has no settings for %s", heading)
	}
	return strings.Split(string(block[1]), "\n")
}

func franzFailoverOptions(t *testing.T, bootstrap []string) []kgo.Opt {
	known := map[string]func(time.Duration) kgo.Opt{
		"RequestTimeoutOverhead": kgo.RequestTimeoutOverhead,
		"DialTimeout":            kgo.DialTimeout,
		"MetadataMinAge":         kgo.MetadataMinAge,
		"ProduceRequestTimeout":  func(d time.Duration) kgo.Opt { return kgo.ProduceRequestTimeout(d) },
		"FetchMaxWait":           func(d time.Duration) kgo.Opt { return kgo.FetchMaxWait(d) },
		"RetryBackoffFn":         func(d time.Duration) kgo.Opt { return kgo.RetryBackoffFn(func(int) time.Duration { return d }) },
	}
	option := regexp.MustCompile(`^kgo\.(\w+)\(\D*(\d+) \* time\.Millisecond`)
	opts := []kgo.Opt{kgo.SeedBrokers(bootstrap...)}
	for _, line := range failoverSettings(t, "franz-go") {
		m := option.FindStringSubmatch(line)
		if m == nil || known[m[1]] == nil {
			t.Fatalf("docs/develop/client-faults.md has the unknown option %q", line)
		}
		d, err := time.ParseDuration(m[2] + "ms")
		check.NoError(t, err)
		opts = append(opts, known[m[1]](d))
	}
	return opts
}

// timedFlow is a producer and a group member on a topic of their own.
type timedFlow struct {
	topic      string
	partitions int
	inbox      inbox

	// These belong to produce until it returns.
	sent         map[string]time.Time
	acknowledged []time.Time
}

// produce writes to the partitions in turn, until ctx ends.
func (f *timedFlow) produce(ctx context.Context, p producer) {
	for i := 0; wait.Sleep(ctx, 50*time.Millisecond); i++ {
		values := []string{fmt.Sprint(i, "a"), fmt.Sprint(i, "b")}
		for _, value := range values {
			f.sent[value] = time.Now()
		}
		if err := p.send(f.topic, int32(i%f.partitions), values); err != nil {
			f.inbox.fail(err)
			return
		}
		f.acknowledged = append(f.acknowledged, time.Now())
	}
}

func (f *timedFlow) received(t *testing.T) ([]string, []time.Time) {
	f.inbox.mu.Lock()
	defer f.inbox.mu.Unlock()
	if f.inbox.err != nil {
		t.Fatalf("%s: %v", f.topic, f.inbox.err)
	}
	return slices.Clone(f.inbox.values), slices.Clone(f.inbox.times)
}

// awaitFlows waits until each member has received count more records.
func awaitFlows(w *harness.World, flows []*timedFlow, count int) {
	began := time.Now()
	for _, f := range flows {
		w.Await("records of "+f.topic, func() bool {
			_, times := f.received(w.T)
			return len(times) >= count && times[len(times)-count].After(began)
		})
	}
}

// verify checks that each record was stored and delivered once, and logs the longest delays.
func (f *timedFlow) verify(w *harness.World, frozen time.Time) {
	var values []string
	var times []time.Time
	w.Await("all records of "+f.topic, func() bool {
		values, times = f.received(w.T)
		return len(slices.Compact(slices.Sorted(slices.Values(values)))) == len(f.sent)
	})
	if stored := int(w.Count(f.topic)); stored != len(f.sent) || len(values) != len(f.sent) {
		w.T.Errorf("%s: %d records were sent, %d stored and %d delivered", f.topic, len(f.sent), stored, len(values))
	}
	var gap, delivery time.Duration
	for i, at := range f.acknowledged[1:] {
		if at.After(frozen) {
			gap = max(gap, at.Sub(f.acknowledged[i]))
		}
	}
	for i, at := range times {
		if at.After(frozen) {
			delivery = max(delivery, at.Sub(f.sent[values[i]]))
		}
	}
	w.T.Logf("%-22s producer %.1f s, end to end %.1f s", f.topic, gap.Seconds(), delivery.Seconds())
}

// placeCoordinator makes a broker the coordinator of all groups.
func placeCoordinator(w *harness.World, id int32) {
	w.Create("first", 1)
	w.Commit("first", "first", 0)
	w.Move(protocol.OffsetsTopic, append([]int32{id}, w.Others(id)...))
	w.Await("the coordinator to move", func() bool {
		_, err := w.Client.Request(w.Within(), requests.ElectLeaders(requests.Preferred, protocol.OffsetsTopic, 0))
		return err == nil && w.Leader(protocol.OffsetsTopic) == id
	})
}

func TestFrozenHostWithTheManualsSettings(t *testing.T) {
	harness.Soak(t)
	harness.NotInProduction(t, "combined nodes")
	t.Run("leader", func(t *testing.T) { freezeUnderClients(t, false, false) })
	t.Run("coordinator", func(t *testing.T) { freezeUnderClients(t, false, true) })
	t.Run("controller", func(t *testing.T) { freezeUnderClients(t, true, true) })
}

// freezeUnderClients freezes a partition leader, which may also be the active controller and the
// group coordinator, and later resumes it.
func freezeUnderClients(t *testing.T, controller, coordinator bool) {
	w := harness.NewWorld(t, harness.StartCluster(t, 3, "min.insync.replicas=2", "default.replication.factor=3",
		"offsets.topic.num.partitions=1", "offsets.topic.replication.factor=3", "group.initial.rebalance.delay.ms=0"),
		kgo.MetadataMinAge(100*time.Millisecond))
	w.Patience = patience
	victim := w.Controller()
	if !controller {
		victim = victim%3 + 1
	}
	a, b := w.Others(victim)[0], w.Others(victim)[1]
	if coordinator {
		placeCoordinator(w, victim)
	} else {
		placeCoordinator(w, a)
	}
	// The clients of a topic with one partition may have no connection to another broker.
	assignment := [][]int32{{victim, a, b}, {a, b, victim}, {b, victim, a}}

	libraries := failoverLibraries(t)
	ctx, stop := context.WithCancel(t.Context())
	var producing sync.WaitGroup
	defer producing.Wait()
	defer stop()
	var flows []*timedFlow
	for _, l := range libraries {
		for _, kind := range []groupType{classic, consumer} {
			for _, partitions := range []int{1, 3} {
				f := &timedFlow{topic: fmt.Sprintf("%s-%s-%d", l.name, kind, partitions), partitions: partitions, sent: map[string]time.Time{}}
				w.CreateOn(f.topic, assignment[:partitions]...)
				p, err := l.producer(w.Bootstrap(), idempotent)
				check.NoError(t, err)
				t.Cleanup(func() { check.NoError(t, p.close()) })
				m, err := l.member(w.Bootstrap(), kind, f.topic, &f.inbox)
				check.NoError(t, err)
				t.Cleanup(func() { check.NoError(t, m.close()) })
				producing.Go(func() { f.produce(ctx, p) })
				flows = append(flows, f)
			}
		}
	}
	awaitFlows(w, flows, 60)
	frozen := time.Now()
	func() {
		w.Node(victim).Signal(syscall.SIGSTOP)
		defer w.Node(victim).Signal(syscall.SIGCONT)
		awaitFlows(w, flows, 240) // for longer than the interval of heartbeats and offset commits
	}()
	w.AwaitISR(flows[0].topic, 1, 2, 3)
	awaitFlows(w, flows, 20)
	stop()
	producing.Wait()
	for _, f := range flows {
		f.verify(w, frozen)
	}
}

type failoverLibrary struct {
	name     string
	producer producerLibrary
	member   memberLibrary
}

func failoverLibraries(t *testing.T) []failoverLibrary {
	java := startJava(t, failoverSettings(t, "Java")...)
	librdkafka := startChangeHost(t, "librdkafka", scriptCommand(t, harness.Python, "librdkafka_clients.py", failoverSettings(t, "librdkafka")...)...)
	return []failoverLibrary{
		{"java", java.producer, java.member},
		{"librdkafka", librdkafka.producer, librdkafka.member},
		{
			"franz",
			func(bootstrap []string, kind producerKind) (producer, error) {
				return franzProducerWith(franzFailoverOptions(t, bootstrap), kind)
			},
			func(bootstrap []string, kind groupType, topic string, in *inbox) (changeMember, error) {
				return franzMemberWith(franzFailoverOptions(t, bootstrap), kind, topic, in)
			},
		},
	}
}
