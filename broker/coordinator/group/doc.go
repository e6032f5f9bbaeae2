// Package group is the group coordinator: the members of each group, their
// assignments, and the committed offsets.
//
// Machine is that state for one partition of __consumer_offsets. It is a plain value
// that broker/coordinator drives. It implements the classic group protocol; broker/api
// handles the wire format and everything that needs the metadata image.
//
//	m := group.NewMachine(cfg, log)
//	m.Replay(record)
//	outcome := m.Handle(now, token, group.Join{…})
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
// The records are Kafka's: OffsetCommitKey v1, GroupMetadataKey v2, OffsetCommitValue
// v4 (v1 with a client's expiry) and GroupMetadataValue v3. All older versions are
// read. Offsets that are committed in a transaction take effect at its commit marker.
// Consumer and streams groups keep their offsets; their other records, and those of
// share groups, are skipped with a warning.
//
// Differences from Kafka: Memory limits the state of all groups. A controlled shutdown
// waits for pending assignments (Retire). A JoinGroup or SyncGroup that is repeated on
// another connection completes the first one. Offsets of a deleted topic never apply
// to a new topic of the same name. The oldest member becomes the next leader. A
// group rebalances when a subscribed topic is created and nobody is assigned it.
//
// Start reading at Machine.Handle, then turn.join and turn.completeJoin.
package group
