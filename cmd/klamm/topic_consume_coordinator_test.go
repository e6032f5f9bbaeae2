package main

import "testing"

func TestGroupConsumerNamesTheKeyThatBlocksItsCoordinator(t *testing.T) {
	const offsets, shares = "offsets.topic.replication.factor", "share.coordinator.state.topic.replication.factor"
	n := startDev(t, t.TempDir(), "--override", offsets+"=3", "--override", shares+"=3")
	n.expect(t, 0, "topic create t")
	n.expect(t, 0, "cluster health", "warning: consumer groups will not work", offsets+" is 3", shares+" is 3")
	n.expect(t, 1, "topic consume t -g g --timeout 1s", `group "g" has no coordinator after 1s`, offsets)
	n.expect(t, 1, "cluster health", "problem: consumer groups are unavailable")

	n.expect(t, 0, "topic create __consumer_offsets -c cleanup.policy=compact")
	n.expect(t, 0, "cluster health")
	n.expect(t, 1, "topic consume t --share-group s --timeout 1s", shares)
}
