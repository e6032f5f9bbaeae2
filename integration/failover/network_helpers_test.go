//go:build integration

package failover

import (
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// cutCluster is three combined nodes on hosts of their own, and a load on them.
type cutCluster struct {
	*harness.World
	net  *harness.Network
	load *load
}

// The session is short, because many tests wait for it to expire.
const session = 3 * time.Second

func startLoaded(t *testing.T) *cutCluster {
	t.Helper()
	t.Parallel()
	cluster, network := harness.StartHosts(t, 3,
		"auto.create.topics.enable=false",
		fmt.Sprintf("broker.session.timeout.ms=%d", session.Milliseconds()),
		"broker.heartbeat.interval.ms=500",
		"replica.lag.time.max.ms=2000",
	)
	w := &cutCluster{net: network}
	// An isolated leader accepts a record and waits for its followers until the client's timeout.
	// Without compression, the tests can search a response's bytes for values.
	w.World = harness.NewWorld(t, cluster, kgo.ProduceRequestTimeout(time.Second), kgo.RequestTimeoutOverhead(time.Second),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.ProducerBatchCompression(kgo.NoCompression()))
	w.Create(loaded, loadedPartitions)
	w.AwaitISR(loaded, 1, 2, 3)
	w.load = w.startLoad()
	return w
}

// whole heals the network and waits for the cluster to recover. It then compares the topics with
// the acknowledgements, and the nodes with each other. At most the given number of elections may
// have followed those before.
func (w *cutCluster) whole(before []int, most int) {
	w.T.Helper()
	began := time.Now()
	w.net.Heal()
	w.AwaitISR(loaded, 1, 2, 3)
	w.T.Logf("all in sync again after %v", time.Since(began).Round(time.Millisecond))
	w.load.stop()
	w.load.records.MustHaveEachOnce()
	for _, topic := range w.load.topics {
		w.AwaitISR(topic, 1, 2, 3)
	}
	w.T.Logf("%d topics acknowledged", len(w.load.topics))
	w.SameMetadata(w.Nodes...)
	w.mostElections(before, most)
	w.SameLogs(append([]string{loaded}, w.load.topics...)...)
}

var elected = regexp.MustCompile(`"epoch":(\d+),.*"message":"elected controller"`)

// elections returns all controller epochs so far. Each must have had only one controller.
func (w *cutCluster) elections() (epochs []int) {
	w.T.Helper()
	for i, n := range w.Nodes {
		last := 0
		for _, m := range elected.FindAllStringSubmatch(n.Log(), -1) {
			epoch, err := strconv.Atoi(m[1])
			check.NoError(w.T, err)
			if slices.Contains(epochs, epoch) {
				w.T.Errorf("controller epoch %d had two controllers, node %d was one", epoch, i+1)
			}
			if epoch <= last {
				w.T.Errorf("node %d had controller epoch %d after %d", i+1, epoch, last)
			}
			last = epoch
			epochs = append(epochs, epoch)
		}
	}
	slices.Sort(epochs)
	return epochs
}

// mostElections fails the test after too many new elections, or too many failed ones, which also
// use up epochs.
func (w *cutCluster) mostElections(before []int, most int) {
	w.T.Helper()
	now := w.elections()
	if len(now)-len(before) > most || now[len(now)-1]-before[len(before)-1] > 5*most {
		w.T.Errorf("controller epochs %v, then %v: more than %d new", before, now, most)
	}
}

// place creates a topic with one partition, whose first replica leads.
func (w *cutCluster) place(topic string, replicas ...int32) {
	w.T.Helper()
	req := creation(topic)
	req.Topics[0] = requests.TopicOn(topic, [][]int32{replicas})
	if code := codeOf(harness.Ask[*kmsg.CreateTopicsResponse](w.World, req)); code != protocol.None {
		w.T.Fatalf("create %s: %v", topic, code)
	}
	w.AwaitISR(topic, replicas...)
}

func creation(topic string) *kmsg.CreateTopicsRequest {
	req := requests.CreateTopics(requests.Topic(topic, 1, 3))
	req.TimeoutMillis = 1_000
	return req
}

func codeOf(resp *kmsg.CreateTopicsResponse) protocol.Error {
	return protocol.Error(resp.Topics[0].ErrorCode)
}

// only returns a client that can reach only one node.
func (w *cutCluster) only(id int32, opts ...kgo.Opt) *kgo.Client {
	w.T.Helper()
	address := w.Node(id).Address
	return w.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(address),
		kgo.DisableIdempotentWrite(), // so that the client may give up on a record
		kgo.Dialer(func(ctx context.Context, network, host string) (net.Conn, error) {
			if host != address {
				return nil, errors.New("a node that this client does not reach")
			}
			return new(net.Dialer).DialContext(ctx, network, host)
		}),
	}, opts...)...)
}

// The topic that is written all the time.
const (
	loaded           = "loaded"
	loadedPartitions = 6
)

// load is a producer with acks=all and a client that creates topics. Both retry until they succeed,
// and run until they are stopped.
type load struct {
	records *clustertest.Load
	stop    func()

	mu     sync.Mutex
	topics []string
}

func (w *cutCluster) startLoad() *load {
	w.T.Helper()
	l := &load{records: clustertest.StartLoad(w.World, loaded, clustertest.LoadConfig{Pause: 5 * time.Millisecond})}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	creator := w.NewClient()
	running.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			topic := fmt.Sprintf("topic-%03d", i)
			// Any broker accepts the request, and an isolated one makes the client wait.
			for asked, last := i, time.Now().Add(time.Minute); ; asked++ {
				resp, err := creator.Broker(asked%len(w.Nodes)+1).Request(w.Within(), creation(topic))
				code := protocol.ErrUnknownServerError
				if err == nil {
					code = codeOf(resp.(*kmsg.CreateTopicsResponse))
				}
				// A retry may find the topic of its own first attempt.
				if code == protocol.None || code == protocol.ErrTopicAlreadyExists {
					break
				}
				if time.Now().After(last) {
					w.T.Errorf("create %s: %v, %v", topic, err, code)
					return
				}
				wait.Sleep(ctx, 100*time.Millisecond)
			}
			l.mu.Lock()
			l.topics = append(l.topics, topic)
			l.mu.Unlock()
			wait.Sleep(ctx, 300*time.Millisecond)
		}
	})
	l.stop = sync.OnceFunc(func() {
		cancel()
		running.Wait()
	})
	w.T.Cleanup(l.stop)
	return l
}

// count returns the numbers of acknowledged records and topics.
func (l *load) count() (records, topics int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.records.Count(), len(l.topics)
}

// goesOn waits until more records and another topic are acknowledged.
func (w *cutCluster) goesOn() {
	w.T.Helper()
	began := time.Now()
	records, topics := w.load.count()
	w.Await("more records and topics", func() bool {
		r, t := w.load.count()
		return r > records+100 && t > topics+1
	})
	w.T.Logf("the load goes on after %v", time.Since(began).Round(time.Millisecond))
}
