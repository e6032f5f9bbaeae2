package clustercmd

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/admin"
)

// What is printed of moves: from where to where, and what each new replica has.
func TestReassignStatusPrint(t *testing.T) {
	s := &admin.Reassignments{Partitions: []admin.Reassignment{
		{Topic: "a", Leader: 1, From: []int32{1, 2}, To: []int32{1, 3}, Copies: []admin.NewReplica{{Broker: 3, Bytes: 999, Of: 1000}}},
		{Topic: "b", Leader: -1, From: []int32{2, 1}, To: []int32{2}},
		{Topic: "t", Leader: 1, From: []int32{1, 2}, To: []int32{5, 1}, Copies: []admin.NewReplica{{Broker: 5, Bytes: -1, Of: 1000, Down: true}}},
		{Topic: "t", Partition: 1, Leader: 1, From: []int32{1, 2}, To: []int32{3, 4}, Copies: []admin.NewReplica{
			{Broker: 3, Bytes: 510, Of: 500, InSync: true}, {Broker: 4, Bytes: 510, Of: 500},
		}},
	}}
	s.Partitions[0].Balancer = &admin.AutomaticMove{Reason: "repair", BytesPerSecond: 900}
	s.Throttles = []admin.Throttle{{Broker: 1, Leader: 5, Follower: -1}, {Broker: 3, Leader: -1, Follower: 0}}
	s.Problems = []string{"broker 2 does not answer: why"}
	var out strings.Builder
	if err := printReassignments(&out, s); err != nil {
		t.Fatal(err)
	}
	const want = `4 reassignments in progress, 2.0 KiB of 2.9 KiB have been copied

TOPIC  PARTITION  FROM  TO   LEADER  BROKER  BYTES  OF      STATE
a      0          1,2   1,3  1       3       999 B  1000 B  99 % (balancer: repair)
b      0          2,1   2    none    -       -      -       -
t      0          1,2   5,1  1       5       ?      1000 B  down
t      1          1,2   3,4  1       3       510 B  500 B   in sync
t      1          1,2   3,4  1       4       510 B  500 B   99 %

the balancer limits each broker to 900 bytes/s
broker 1 has a leader throttle of 5 bytes/s
broker 3 has a follower throttle of 0 bytes/s
broker 2 does not answer: why
`
	if out.String() != want {
		t.Errorf("got:\n%swant:\n%s", out.String(), want)
	}
}
