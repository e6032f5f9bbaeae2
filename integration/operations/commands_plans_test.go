//go:build integration

package operations

import (
	"fmt"
	"testing"
)

func TestPlansAreSavedAppliedAndReverted(t *testing.T) {
	s := startRacks(t, "aaa", "log.dirs=$NODE/data/a,$NODE/data/b", "auto.leader.rebalance.enable=false")
	s.CreateOn("t", []int32{1}, []int32{1}, []int32{1})
	s.Produce("t", "x")
	rebalance, resize, move := s.newFile("rebalance.json"), s.newFile("resize.json"), s.newFile("move.json")
	s.await(0, "cluster rebalance --yes --save "+rebalance, "2 partition(s) change", "klamm partition reassign apply "+rebalance)
	s.expect(2, "cluster rebalance --save "+rebalance, "exists already")
	s.expect(0, "topic alter t -r 2 --save "+resize)
	s.expect(0, "partition move t --to 2 --save "+move)
	s.expect(1, "reassign apply "+rebalance, "2 partition(s) change", "nothing was changed")
	s.awaitReplicas("t", 3, 0, 0)

	s.expect(0, "reassign apply --yes "+rebalance, "completed 2 reassignment(s)")
	s.awaitReplicas("t", 1, 1, 1)
	s.awaitNoThrottle("t")
	s.expect(0, "reassign apply --yes "+rebalance, "2 partition(s) of the file are in place", "completed 0 reassignment(s)")
	s.expect(1, "reassign apply --yes "+resize, "does not fit the cluster", "was on [1]", "--allow-stale")
	s.expect(0, "reassign apply --dry-run --allow-stale "+move, "warning: t-", "2 partition(s) change")
	s.expect(0, "reassign apply --yes --revert "+rebalance)
	s.awaitReplicas("t", 3, 0, 0)

	// One file adds a replica in a named directory, and moves another within its broker.
	undo := s.newFile("undo.json")
	s.expect(0, "disk move t/0 --broker 1 --yes --to "+s.Node(1).Data("a"))
	kafka := s.file(fmt.Sprintf(`{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[3,1],"log_dirs":[%q,%q]}]}`, s.Node(3).Data("b"), s.Node(1).Data("b")))
	s.expect(2, "reassign apply --revert "+kafka, "does not say where it was")
	s.expect(0, "reassign apply --yes --save-undo "+undo+" "+kafka, "2 replica(s) instead of 1", "put 2 replica(s) into their log directories")
	s.expect(0, "disk list --replicas", s.Node(3).Data("b")+" t 0 ", s.Node(1).Data("b")+" t 0 ")
	s.expect(2, "reassign apply --yes --save-undo "+undo+" "+kafka, "keep "+undo, "without --save-undo")
	s.expect(0, "reassign apply --yes --save-undo "+s.newFile("second.json")+" "+kafka, "omits the 1 partition(s) that are in place")
	s.expect(0, "reassign apply --yes --json "+undo, "klamm: warning:", "1 replica(s) instead of 2")
	s.awaitReplicas("t", 3, 0, 0)
	s.expect(0, "disk list 1 --replicas", s.Node(1).Data("a")+" t 0 ")
	s.prints("topic consume t -e", "x\n")
}

func TestSavedDecommissionRemovesTheBroker(t *testing.T) {
	s := startRacks(t, "aa")
	s.CreateOn("t", []int32{2})
	plan := s.newFile("plan.json")
	s.await(0, "broker decommission 2 --save "+plan)
	s.CreateOn("late", []int32{2})
	s.await(1, "reassign apply --dry-run "+plan, "broker 2: it cannot be decommissioned", "such as late-0")
	s.expect(0, "topic delete late --yes")
	s.await(0, "reassign apply --yes "+plan, "decommissions broker(s) 2", "broker 2 is empty")
	s.expect(1, "reassign apply --revert --yes "+plan, "broker 2 is cordoned")
	s.Node(2).Stop()
	s.await(0, "reassign apply --yes "+plan, "unregistered broker 2")
	s.await(0, "reassign apply --yes "+plan, "1 partition(s) of the file are in place")
	s.awaitReplicas("t", 1, 0)
}
