// Package failover tests how a cluster responds to hosts that are frozen, cut off or lost.
//
// The files test:
//
//   - detection: with default timeouts, a cluster replaces a host that is silent or whose disk
//     hangs, and raises no false alarm (make stress). The tests assert the recorded cause of each
//     change and log its duration. Their names start with TestDetection, so that the part
//     "production" of make soak can select them.
//   - network: network partitions between three combined nodes, under a load of records and new
//     topics. They end with the same checks (cutCluster.whole): each acknowledged record exists
//     once, the nodes have the same metadata and logs, no controller epoch had two controllers, and
//     the number of elections is bounded.
//   - stalls: a node that hangs or pauses does not stop the other nodes, and does not treat them as
//     failed.
//   - recovery: elections among replicas that may all be incomplete, the copies that replicas keep
//     of truncated records, and klamm partition.
//
// The test process runs in its own network namespace. In the detection and network tests each node
// has a namespace too, and firewall rules cut the links (harness.Network). That needs root, and
// these tests are skipped without it. Package raftlog tests a controller's hanging or failing disk.
package failover
