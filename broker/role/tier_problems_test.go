package role

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/broker/internal/tier"
	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/protocol"
)

func TestTierProblemsNameEachCauseOnce(t *testing.T) {
	now := time.Now()
	earlier, denied := now.Add(-time.Hour), errors.New("denied")
	fresh, old := tier.Failure{Streak: failure.Streak{Err: denied, Since: now}}, tier.Failure{Streak: failure.Streak{Err: denied, Since: earlier}}
	for name, test := range map[string]struct {
		status    tier.Status
		partition tier.PartitionStatus
		want      string
	}{
		"within the grace": {tier.Status{Bucket: fresh}, tier.PartitionStatus{Failure: fresh, AwaitsManifest: true, AwaitingSince: now}, ""},
		"recovered":        {tier.Status{Bucket: tier.Failure{Streak: failure.Streak{Since: earlier}}}, tier.PartitionStatus{WaitingSince: now}, ""},
		"outage":           {tier.Status{Bucket: old, Sweep: old}, tier.PartitionStatus{Failure: old, WaitingSince: earlier}, "remote_unavailable"},
		"waiting":          {tier.Status{Bucket: old}, tier.PartitionStatus{AwaitsManifest: true, AwaitingSince: earlier}, "remote_unavailable remote_leader_waiting"},
		"failing":          {tier.Status{}, tier.PartitionStatus{Failure: old, WaitingSince: earlier}, "remote_task_failing"},
		"stalled":          {tier.Status{}, tier.PartitionStatus{WaitingSince: earlier}, "remote_upload_stalled"},
		"damaged":          {tier.Status{}, tier.PartitionStatus{Failure: tier.Failure{Streak: failure.Streak{Err: remote.ErrDamaged, Since: earlier}}}, "remote_unreadable remote_unreadable"},
		"expiring":         {tier.Status{Expiry: &objectstore.Expiry{Rule: "tidy"}}, tier.PartitionStatus{}, "remote_expiry_rule"},
		"sweeper":          {tier.Status{IsSweeper: true, Sweep: old}, tier.PartitionStatus{}, "remote_task_failing remote_topic_unknown"},
	} {
		test.partition.Topic, test.partition.Leads = "orders", true
		state := tierState{Status: test.status, now: now, partitions: slices.Repeat([]tier.PartitionStatus{test.partition}, 2), unknown: []protocol.UUID{{1}}}
		var kinds []string
		for _, p := range state.problems() {
			if kinds = append(kinds, string(p.Kind)); strings.Contains(p.Message, "orders") && p.Topic != "orders" {
				t.Errorf("%s: ACLs cannot hide the topic in %q", name, p.Message)
			}
		}
		if got := strings.Join(kinds, " "); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
