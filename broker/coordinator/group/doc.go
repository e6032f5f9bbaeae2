// Package group is the group coordinator: the members of each group, their
// assignments, and the committed offsets.
//
// Machine is that state for one partition of __consumer_offsets. It is a plain value
// that broker/coordinator drives. broker/api handles the wire format.
//
//	m := group.NewMachine(cfg, log)
//	m.Replay(record)
//	outcome := m.Handle(now, token, group.Join{…})
//
// A group ID belongs to either a classic or a modern group. Committed offsets are stored separately
// from both kinds of group. Offsets that are committed in a transaction take effect at its commit
// marker.
//
// # Classic groups
//
// A group is Empty until a member joins. It prepares a rebalance until all members
// have joined or the rebalance timeout has passed, and is Stable once the leader has
// sent the assignment:
//
//	Empty ─► PreparingRebalance ─► CompletingRebalance ─► Stable
//	               ▲  └─► Empty            │                 │
//	               └───────────────────────┴─────────────────┘
//
// The machine writes a group when it is created, when it gets an assignment, when a
// static member gets a new ID, and when it becomes empty. A new coordinator therefore
// has the members of the last assignment, and a rebalance in progress starts again.
//
// # Modern groups
//
// Consumer (KIP-848), share (KIP-932) and streams groups (KIP-1071) are called modern groups. One Go
// type represents them, and it changes only by replaying records. A heartbeat takes up to three
// appends, and the state after each is valid:
//
//	membership.go  admit the member; write its subscription and a new group epoch
//	target.go      compute the target assignment, outside the shard's loop, and write it
//	reconcile.go   move the member one step towards its target
//
// consumer.go, share.go and streams.go add what is specific to each group type. conversion.go and
// classic_member.go let a group change its protocol while it runs. history.go and explain.go report
// on rebalances.
//
// # Records
//
// The records are Kafka's: OffsetCommitKey v1, GroupMetadataKey v2, OffsetCommitValue
// v4 (v1 with a client's expiry), GroupMetadataValue v3, and those of package grouprecord.
// All older versions are read. In a mirrored topic, tagged fields say whether a committed offset was
// copied from the source cluster or set by the group's own clients (mirrored.go).
//
// # Differences from Kafka
//
// The state of all groups together has a memory limit. Offsets of a deleted topic never apply to a
// new topic of the same name.
//
// Classic groups: a controlled shutdown waits for pending assignments (Retire). If a member repeats
// a pending JoinGroup or SyncGroup on another connection, the coordinator responds to the first
// request. The oldest member becomes the next leader. A group rebalances when a subscribed topic is
// created and is not assigned to any member. It always rebalances after a downgrade to the classic
// protocol, even if the coordinator moves. A group is Stable once its assignment is appended, and
// only the responses wait for the commit. So a SyncGroup restarts the member's session in a stable
// group too, as in Kafka 3. A static member that returns with other topics or another rack starts a
// rebalance.
//
// Modern groups: a static member may rejoin with its own member ID, and does not inherit the topics,
// pattern, assignor or rack that its first heartbeat omits. A streams member that reports other
// tasks than it is assigned gets its assignment again. If the minimum interval between two
// assignments has delayed an assignment, the coordinator computes it without waiting for a
// heartbeat. A subscription pattern is matched against the topics again after one second, where
// Kafka waits for ten. Resetting a share group's offsets raises its epoch. The offsets of a classic
// group are written again when it changes its protocol. A group that replaces an empty group of
// another type continues from that group's epochs.
//
// Start reading at Machine.Handle, then turn.join and turn.consumerHeartbeat.
package group
