package groupcmd

import (
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/wire/explain"
)

func TestGroupReportIsPrintedAsText(t *testing.T) {
	at := func(seconds int) time.Time { return time.Date(2026, 1, 2, 3, 4, seconds, 0, time.UTC) }
	a := &explain.Member{ID: "a", ClientID: "app", Host: "/10.0.0.1"}
	b := &explain.Member{ID: "b\x1b[2J", InstanceID: "pod\t1", ClientID: "app\nstate Stable", Host: "/10.0.0.2"}
	report := &admin.GroupHistory{ID: "billing", Coordinator: 2, Group: &explain.Group{
		Type: "consumer", State: "Reconciling", Epoch: 9, Members: 1, Now: at(50), Since: at(0),
		Rebalances: []explain.Rebalance{
			{Started: at(10), Ended: at(15), Epoch: 7, Members: 2, OmittedEvents: 3, Events: []explain.Event{
				{Time: at(10), Cause: explain.Joined, Member: a},
				{Time: at(12), Cause: explain.TopicsChanged, Detail: "partitions were added"},
			}},
			{Started: at(40), Events: []explain.Event{{Time: at(40), Cause: explain.Left, Member: b, Detail: "closed"}}},
		},
		Waiting:        []explain.Wait{{Member: a, For: "to revoke 2 partitions", Deadline: at(58)}, {For: "an assignment"}},
		OmittedWaiting: 4,
	}}
	var got strings.Builder
	if err := printGroupHistory(&got, report); err != nil {
		t.Fatal(err)
	}
	const want = `group        billing
type         consumer
state        Reconciling
epoch        9
members      1
coordinator  broker 2, since 2026-01-02 03:04:00 (50s ago)

Rebalance at 2026-01-02 03:04:10 (40s ago): took 5s, epoch 7, members 2
  cause  joined          a (client app at /10.0.0.1)
  ...    3 more          not kept
  +2s    topics changed  partitions were added

Rebalance at 2026-01-02 03:04:40 (10s ago): in progress
  cause  left  b\u001b[2J (instance pod\u00091, client app\u000astate Stable at /10.0.0.2): closed

The group is waiting for
  member a (client app at /10.0.0.1) to revoke 2 partitions, at most 8s longer
  an assignment
  and 4 more
`
	if got.String() != want {
		t.Errorf("got:\n%s\nwant:\n%s", &got, want)
	}
}
