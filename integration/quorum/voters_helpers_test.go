//go:build integration

package quorum

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/internal/base/wait"
)

func startVoters(t *testing.T, voters, waiting int, settings ...string) *harness.World {
	t.Helper()
	return harness.NewWorld(t, harness.StartDynamic(t, voters, waiting, 1, append([]string{"offsets.topic.replication.factor=1"}, settings...)...))
}

func controllerNode(w *harness.World, id int) *harness.Node { return w.Controllers[id-101] }

// voterStatus is the output of klamm cluster quorum status.
type voterStatus struct {
	Leader, Epoch int
	Voters        []voterReplica
	Observers     []voterReplica
}

type voterReplica struct {
	Node        int
	DirectoryID string
	Lag         int64
}

// votersStatus returns the status from any of the given controllers.
func votersStatus(w *harness.World, at ...int) voterStatus {
	w.T.Helper()
	return clustertest.Decode[voterStatus](w.T, "quorum", "status", "--json", "--bootstrap-controller", controllerAddresses(w, at))
}

func controllerAddresses(w *harness.World, at []int) string {
	var servers []string
	for _, id := range at {
		servers = append(servers, controllerNode(w, id).Controller)
	}
	return strings.Join(servers, ",")
}

// without returns the IDs except one.
func without(ids []int, id int) []int {
	return slices.DeleteFunc(slices.Clone(ids), func(other int) bool { return other == id })
}

func nodeIDs(replicas []voterReplica) []int {
	out := []int{}
	for _, r := range replicas {
		out = append(out, r.Node)
	}
	slices.Sort(out)
	return out
}

// changeVoter runs klamm cluster quorum add, remove or replace, asking these controllers.
func changeVoter(w *harness.World, what string, id int, at ...int) {
	w.T.Helper()
	began := time.Now()
	harness.MustRun(w.T, "quorum", what, strconv.Itoa(id), "--bootstrap-controller", controllerAddresses(w, at), "--timeout", "60s")
	w.T.Logf("quorum %s %d: %v", what, id, time.Since(began).Round(time.Millisecond))
}

// quorumTool runs Kafka's own tool at the broker.
func quorumTool(w *harness.World, args ...string) string {
	w.T.Helper()
	return clustertest.Tool(w.T, "metadata-quorum", append([]string{"--bootstrap-server", w.Nodes[0].Address}, args...)...)
}

// awaitVoters waits until these vote, and one of them leads.
func awaitVoters(w *harness.World, want []int, at ...int) voterStatus {
	w.T.Helper()
	var q voterStatus
	w.Await(fmt.Sprintf("voters %v", want), func() bool {
		q = votersStatus(w, at...)
		return slices.Equal(nodeIDs(q.Voters), want) && slices.Contains(want, q.Leader)
	})
	return q
}

// load produces records and creates topics at the same time.
type load struct {
	w       *harness.World
	records *clustertest.Load
	stop    func()

	mu     sync.Mutex
	topics []string // whose creation was acknowledged
}

const records = "records"

func startLoad(w *harness.World) *load {
	w.T.Helper()
	clustertest.CreateTopic(w, records, 1)
	ctx, cancel := context.WithCancel(w.T.Context())
	var creating sync.WaitGroup
	l := &load{w: w, records: clustertest.StartLoad(w, records, clustertest.LoadConfig{Sync: true, Pause: 2 * time.Millisecond}), stop: func() { cancel(); creating.Wait() }}
	client := w.NewClient()
	creating.Go(func() {
		for i := 0; wait.Sleep(ctx, 25*time.Millisecond); i++ {
			name := fmt.Sprintf("topic-%04d", i)
			resp, err := requests.CreateTopics(requests.Topic(name, 1, 1)).RequestWith(w.T.Context(), client)
			if err == nil {
				err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
			}
			// A retry may find the topic of its own first attempt.
			if err == nil || errors.Is(err, kerr.TopicAlreadyExists) {
				l.mu.Lock()
				l.topics = append(l.topics, name)
				l.mu.Unlock()
			} else if w.T.Context().Err() == nil {
				w.T.Errorf("create %s: %v", name, err)
			}
		}
	})
	w.T.Cleanup(l.stop)
	return l
}

// count returns the number of acknowledged topics.
func (l *load) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.topics)
}

// goesOn waits until more topics are acknowledged.
func (l *load) goesOn() {
	l.w.T.Helper()
	before := l.count()
	l.w.Await("topics to be created", func() bool { return l.count() > before+5 })
}

// end stops the load, and checks that all acknowledged records and topics exist.
func (l *load) end() {
	l.w.T.Helper()
	l.stop()
	l.records.MustHaveEachOnce()
	known := make(map[string]bool)
	for _, topic := range harness.Ask[*kmsg.MetadataResponse](l.w, kmsg.NewPtrMetadataRequest()).Topics {
		known[*topic.Topic] = len(topic.Partitions) == 1
	}
	for _, name := range l.topics {
		if !known[name] {
			l.w.T.Errorf("topic %s was acknowledged and does not exist", name)
		}
	}
}
