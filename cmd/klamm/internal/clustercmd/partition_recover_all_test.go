package clustercmd

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/admin"
)

func TestThePlanOfSeveralRecoveriesHasALineForEach(t *testing.T) {
	down := admin.ReplicaLog{Broker: 1, State: "broker is not running"}
	up := func(broker int32, end, lostFrom int64) admin.ReplicaLog {
		return admin.ReplicaLog{Broker: broker, Available: true, State: "whole", LogEndOffset: end, LostFrom: lostFrom}
	}
	var out strings.Builder
	err := printRecoveries(&out, []admin.Recovery{
		{Topic: "a", Partition: 0, Leader: 2, Replicas: []admin.ReplicaLog{down, up(2, 10, 10), up(3, 12, 7)}},
		{Topic: "a", Partition: 1, Leader: 3, Replicas: []admin.ReplicaLog{up(2, 4, 4), up(3, 5, 5)}},
		{Topic: "b", Partition: 0, Leader: -1, Replicas: []admin.ReplicaLog{down}},
	})
	const want = `TOPIC  PARTITION  NEW LEADER  LOG END  STATE                    WOULD LOSE
a      0          2           10       whole                    offsets 7 to 11 of broker 3; records that exist only on broker 1
a      1          3           5        whole                    nothing
b      0          -           -        no replica is available  -

warning: 2 replica(s) on broker 1 are not available (broker is not running)
`
	if err != nil || out.String() != want {
		t.Errorf("got the error %v and\n%s\nwant\n%s", err, out.String(), want)
	}
}

func TestAPartitionThatHasGotALeaderMeanwhileIsNoFailure(t *testing.T) {
	results := []admin.RecoveryResult{{Elected: true}, {}}
	var out strings.Builder
	if err := printRecoveryResults(&out, results); err != nil || failedRecoveries(results) != nil {
		t.Errorf("got the errors %v and %v", err, failedRecoveries(results))
	}
	if !strings.Contains(out.String(), "1 partition(s) have got a leader meanwhile") || !strings.Contains(out.String(), "elected the leaders of 1 partition") {
		t.Errorf("got %q", out.String())
	}
	results = append(results, admin.RecoveryResult{Recovery: admin.Recovery{Topic: "t", Partition: 4}, Error: "refused"})
	if err := failedRecoveries(results); err == nil || !strings.Contains(err.Error(), "1 election(s) failed, such as that of t-4: refused") {
		t.Errorf("got %v", err)
	}
}
