//go:build integration

package groups

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/rawconn"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/internal/base/wait"
)

const (
	scrapedGroups  = 300
	commitInterval = 5 * time.Second
	// warmUpScrapes let Kafka's JVM compile the path of OffsetFetch.
	warmUpScrapes = 50
	// survivor coordinates all groups, and is the only broker that stays.
	survivor = 3
)

// It logs the times of scrapes, also of Kafka's.
func TestAllGroupsCanBeScrapedWhileTwoBrokersAreLost(t *testing.T) {
	harness.Soak(t)
	for _, kind := range []harness.Kind{harness.Klamm, harness.Kafka} {
		for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGSTOP} {
			t.Run(fmt.Sprint(kind, " ", signal), func(t *testing.T) {
				w := harness.NewWorld(t, harness.StartSplit(t, []harness.Kind{harness.Klamm}, []harness.Kind{kind, kind, kind}, "min.insync.replicas=2"))
				w.Create("t", 1)
				groups := groupsOfSurvivor(w)
				ctx, cancel := context.WithCancel(t.Context())
				var committing sync.WaitGroup
				defer committing.Wait()
				defer cancel()
				for i, group := range groups {
					committing.Go(func() { keepCommitting(ctx, w, group, commitInterval*time.Duration(i)/scrapedGroups) })
				}
				scrapeRepeatedly(w, "healthy", groups, warmUpScrapes)
				w.Node(1).Stop()
				w.Node(2).Signal(signal)
				defer w.Node(2).Kill()
				time.Sleep(2 * time.Second) // The groups commit meanwhile, and a frozen follower replicates none of it.
				scrapeRepeatedly(w, "just after the loss", groups, 1)
				// A frozen broker's session expires meanwhile. Some partitions lose their leader, so no ISR can be awaited for the topic.
				time.Sleep(15 * time.Second)
				if served := scrapeRepeatedly(w, "in the outage", groups, 15); kind == harness.Klamm && served != scrapedGroups {
					t.Errorf("only %d groups are served", served)
				}
			})
		}
	}
}

// groupsOfSurvivor creates groups that have an offset.
func groupsOfSurvivor(w *harness.World) (groups []string) {
	w.Commit("first", "t", 1)
	for i := 0; len(groups) < scrapedGroups; i++ {
		name := fmt.Sprint("group", i)
		found := harness.Ask[*kmsg.FindCoordinatorResponse](w, &kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{name}})
		if found.Coordinators[0].NodeID == survivor {
			w.Commit(name, "t", 1)
			groups = append(groups, name)
		}
	}
	return groups
}

func keepCommitting(ctx context.Context, w *harness.World, group string, pause time.Duration) {
	for offset := int64(2); wait.Sleep(ctx, pause); offset, pause = offset+1, commitInterval {
		commit := requests.OffsetCommit(group, "t", [16]byte{}, 0, offset)
		commit.Version = 8
		exchange(w, survivor, commit)
	}
}

// scrapeRepeatedly logs the times of some scrapes, and returns the fewest groups that one has served. It ends early
// after a minute.
func scrapeRepeatedly(w *harness.World, when string, groups []string, times int) (served int) {
	var took []time.Duration
	served = len(groups)
	for first := time.Now(); len(took) < times && time.Since(first) < time.Minute; {
		began := time.Now()
		served = min(served, scrape(w, groups))
		took = append(took, time.Since(began).Round(time.Millisecond))
	}
	slices.Sort(took)
	w.T.Logf("%s: %d of %d groups in %v (%v to %v)", when, served, len(groups), took[len(took)/2], took[0], took[len(took)-1])
	return served
}

// scrape reads one group after the other, as an exporter does, and returns how many were served within a minute.
func scrape(w *harness.World, groups []string) (served int) {
	conn, err := rawconn.Dial(w.T, w.Node(survivor).Address, w.Patience)
	check.NoError(w.T, err)
	defer conn.Close()
	began := time.Now()
	for asked := 0; asked < len(groups) && time.Since(began) < time.Minute; asked++ {
		fetch := requests.OffsetFetch(groups[asked], "t", [16]byte{}, 0)
		fetch.Version = 8
		check.NoError(w.T, conn.Send(fetch))
		resp, err := conn.Receive()
		check.NoError(w.T, err)
		if g := resp.(*kmsg.OffsetFetchResponse).Groups[0]; g.ErrorCode == 0 && g.Topics[0].Partitions[0].Offset > 0 {
			served++
		}
	}
	return served
}
