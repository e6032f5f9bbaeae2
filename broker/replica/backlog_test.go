package replica

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// leaderOfThree leads the partition t-0 on brokers 1, 2 and 3, with min.insync.replicas=2. Both followers are in sync.
type leaderOfThree struct {
	*node
	partition *Partition
}

func newLeaderOfThree(t *testing.T) *leaderOfThree {
	n, all := newNode(t), []protocol.NodeID{1, 2, 3}
	n.apply(&record.RegisterBroker{BrokerID: 1, LogDirs: []protocol.UUID{n.store.Dirs()[0].ID()}})
	n.apply(
		&record.Topic{Name: "t", TopicID: firstTopic},
		&record.Config{ResourceType: metadata.ResourceTopic, ResourceName: "t", Name: "min.insync.replicas", Value: new("2")},
		&record.Partition{TopicID: firstTopic, Leader: 1, Replicas: all, ISR: all},
	)
	p, _ := n.manager.Partition(firstTopic, 0)
	l := &leaderOfThree{n, p}
	l.fetch(2, 0)
	l.fetch(3, 0)
	return l
}

// write appends two records.
func (l *leaderOfThree) write(acksAll bool) {
	l.t.Helper()
	if _, err := l.partition.AppendAsLeader(records(2), acksAll, storage.AppendOptions{}); err != nil {
		l.t.Fatal(err)
	}
}

func (l *leaderOfThree) fetch(follower protocol.NodeID, offset int64) {
	l.t.Helper()
	fetched, err := l.partition.Fetch(FetchRequest{Offset: offset, Replica: follower, ReplicaEpoch: -1, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1})
	if err != nil {
		l.t.Fatal(err)
	}
	if fetched.Records != nil {
		fetched.Records.Release()
	}
}

func (l *leaderOfThree) wantBacklog(want string) {
	l.t.Helper()
	l.wantBacklogAt(time.Now(), want)
}

func (l *leaderOfThree) wantBacklogAt(at time.Time, want string) {
	l.t.Helper()
	var got []string
	for _, b := range l.manager.Backlogs(at) {
		got = append(got, fmt.Sprintf("%v lack %d, needs its leader: %t", b.Behind, b.Records, b.NeedsLeader))
	}
	if strings.Join(got, "; ") != want {
		l.t.Errorf("the backlogs are %q, want %q", got, want)
	}
}

func leaveLeaderAlone(c *record.PartitionChange) {
	c.ISR, c.ELR = []protocol.NodeID{1}, []protocol.NodeID{2, 3}
}

func TestInSyncFollowerIsBehindOnceItLacksAnOldRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLeaderOfThree(t)
		time.Sleep(10 * time.Second) // An idle follower's fetch may wait for this long.
		l.write(false)
		l.write(false)
		l.fetch(2, 0)
		l.wantBacklog("")

		time.Sleep(2 * maxInFlightAge)
		l.fetch(2, 2)
		l.wantBacklog("[2 3] lack 4, needs its leader: true")
		l.fetch(2, 4)
		l.wantBacklog("[3] lack 4, needs its leader: false")
		l.fetch(3, 4)
		l.wantBacklog("")
	})
}

func TestFollowersThatStopFetchingAreBehindOnlyAfterThatTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLeaderOfThree(t)
		l.write(false)
		l.fetch(2, 2)
		l.fetch(3, 2)
		l.wantBacklog("")
		stopped := time.Now()
		for range 10 {
			l.write(false)
			time.Sleep(time.Second)
		}
		l.wantBacklogAt(stopped, "")
		l.wantBacklog("[2 3] lack 20, needs its leader: true")

		l.partition.discountPause(time.Minute, time.Now())
		l.change(func(c *record.PartitionChange) { c.Leader = 1 }) // This begins a new leader epoch.
		l.write(false)
		l.wantBacklog("[2 3] lack 22, needs its leader: true")
	})
}

func TestEligibleReplicaIsBehindIfItLacksAnyAcknowledgedRecord(t *testing.T) {
	l := newLeaderOfThree(t)
	l.write(true)
	l.change(leaveLeaderAlone)
	l.wantBacklog("[] lack 0, needs its leader: false")
	l.write(false)
	l.fetch(2, 2)
	l.wantBacklog("[2 3] lack 4, needs its leader: true")
	l.fetch(3, 4)
	l.wantBacklog("[2] lack 2, needs its leader: true")
	l.change(electCleanly)
	l.wantBacklog("")
}

func TestRestartedLeaderAssumesThatItsUncommittedRecordsWereAcknowledged(t *testing.T) {
	l := newLeaderOfThree(t)
	l.write(true)
	l.change(leaveLeaderAlone)
	l.restart(l.image)
	l.wantBacklog("[2 3] lack 2, needs its leader: true")
}

func TestEveryFollowerCountsIfUncleanElectionsAreEnabled(t *testing.T) {
	l := newLeaderOfThree(t)
	l.change(func(c *record.PartitionChange) { c.ISR = []protocol.NodeID{1} })
	l.partition.setConfig(&TopicConfig{MinInSyncReplicas: 1})
	l.write(true)
	l.wantBacklog("")
	l.partition.setConfig(&TopicConfig{MinInSyncReplicas: 1, UncleanElections: true})
	l.wantBacklog("[2 3] lack 2, needs its leader: true")
}

// A damaged leader may withdraw if the followers lack only records that it has not acknowledged since its start.
func TestBacklogHoldsALeaderOnlyForUncommittedRecordsThatItHasAcknowledged(t *testing.T) {
	l := newLeaderOfThree(t)
	l.write(true)
	l.change(leaveLeaderAlone)
	l.restart(l.image)
	l.partition, _ = l.manager.Partition(firstTopic, 0)
	wantHeld := func(want bool) {
		t.Helper()
		if replica, _ := l.partition.repairSnapshot(l.image); replica.HasBacklog != want {
			t.Errorf("HasBacklog is %t, want %t", replica.HasBacklog, want)
		}
	}
	wantHeld(false)
	l.write(false)
	wantHeld(true)
}

func TestTruncatedBacklogIsListedAndKept(t *testing.T) {
	elect := func(l *leaderOfThree) { l.change(electCleanly) }
	restart := func(l *leaderOfThree) {
		l.restart(l.image)
		l.partition, _ = l.manager.Partition(firstTopic, 0)
		l.wantLosses("")
	}
	leaveOffline := func(l *leaderOfThree) {
		l.change(func(c *record.PartitionChange) { c.Leader, c.ISR = protocol.NoNode, []protocol.NodeID{} })
	}
	type steps = []func(*leaderOfThree)
	const kept = "2-6 in 2 batches"
	for name, tt := range map[string]struct {
		acksAll, isAlone bool
		steps            steps
		want             string
	}{
		"the broker keeps running":                {isAlone: true, steps: steps{elect}, want: kept},
		"it stops after the election":             {isAlone: true, steps: steps{elect, restart}, want: kept},
		"it stops twice":                          {isAlone: true, steps: steps{elect, restart, restart}, want: kept},
		"it stops before any follower returns":    {isAlone: true, steps: steps{leaveOffline, restart, elect}, want: kept},
		"the records were never acknowledged":     {acksAll: true, isAlone: true, steps: steps{elect, restart}},
		"an ordinary failover":                    {steps: steps{elect}},
		"an ordinary failover, and then its stop": {steps: steps{elect, restart}},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLeaderOfThree(t)
			for range 3 {
				l.write(tt.acksAll)
			}
			if tt.isAlone {
				l.change(leaveLeaderAlone)
			}
			for _, step := range tt.steps {
				step(l)
			}
			if err := truncate(l.partition, 2); err != nil {
				t.Fatal(err)
			}
			l.wantLosses(tt.want)
		})
	}
}

func TestShutdownWithInSyncFollowersSavesNoBacklog(t *testing.T) {
	l := newLeaderOfThree(t)
	l.write(false)
	l.manager.SaveBacklogs()
	if losses, err := l.store.Losses(); err != nil || len(losses) > 0 {
		t.Errorf("the losses are %+v: %v", losses, err)
	}
}
