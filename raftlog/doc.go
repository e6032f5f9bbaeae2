// Package raftlog is the Raft log that replicates the cluster's metadata. It provides order,
// durability, leadership and voter changes for opaque entries, and is the only package that imports
// hashicorp/raft. The caller supplies the state machine and the snapshot store.
//
//	l, err := raftlog.Open(cfg)
//	go l.Run(ctx)
//	lead, changed := l.Leadership() // wait for lead.Leading; lead.Epoch is the term
//	offset, err := l.Propose(ctx, lead.Epoch, batch)
//	errors.Is(err, raftlog.ErrUnknownOutcome) // the entry may still be committed
//
// Entries are stored in raft.db (Bolt). They are not cached, because they can be large
// and Bolt maps its pages anyway. The state machine may therefore modify their bytes.
//
// # Identity and voters
//
// hashicorp/raft does not verify its peers, so a node with a wiped disk at a voter's address could
// vote in that voter's name. Each connection therefore starts with a preface that names both nodes
// and their directories, and either side refuses a mismatch (preface.go). The ID of each voter's
// raft.db is pinned too: the other nodes remember the first ID that they see, and refuse any other.
// That is needed because formatting again can reproduce a directory ID (pins.go). A voter with an
// empty log first asks the other voters whether they knew it with another disk, and does not start
// Raft if any of them did (founding.go). A voter stops if a leader contradicts what it has applied,
// as happens after the other voters are restored from old copies (divergence.go).
//
// In a dynamic quorum, the leader makes Raft's membership follow the Voters records
// (KIP-853, members.go). A non-member runs the library with an empty log until it is
// added. Raft's membership and the Voters records differ for a moment during a change, so the store
// keeps the endpoints of former voters, and a change is complete only when Engine.Settled says so
// (settle.go).
//
// # Workarounds for the library
//
//	transport.go  heartbeats go through the main loop (#695); no pipelining (#612)
//	              a new voter gets the votes of nodes that have missed its promotion
//	store.go      a failed or hanging write or apply is fatal; a leader resigns first (#503, #614, #666)
//	vote.go       the term and candidate of a vote are one write (#661)
//	snapshots.go  only the newest snapshot is offered (#522)
//	repair.go     entries that do not connect to a snapshot are deleted (#697)
//	checksum.go   every entry has a checksum
//	progress.go   RPCs time out on lack of progress
//	notify.go     followers learn of a commit at once
//	evidence.go   a crashed leader is replaced without a timeout
//	silence.go    a silent leader is replaced as soon as a majority agrees
//
// # Errors and goroutines
//
// Run returns fatal store and state machine errors after heartbeats have stopped, and
// the process must then exit. The library would panic on some of them, so the library's goroutine
// is ended with runtime.Goexit instead. The library's futures then never complete, so every wait
// for a future goes through session.call (future.go). Panics on broken invariants are never
// recovered.
//
// Run owns the library's goroutines and those in session.go, which forward RPCs,
// announce commits, publish leadership, adjust membership and detect failures. Accept
// reads the preface on its caller's goroutine. All locks are leaves, and none is held
// during a write, a dial or a call into the library.
//
// # Differences from Kafka
//
// Voters do not speak KIP-595, so Vote, BeginQuorumEpoch and EndQuorumEpoch are not
// served. Epochs have the same meaning as in Kafka. The quorum-state file is written after raft.db;
// if it is ahead, votes were lost and Open fails. A lone voter may create raft.db from an existing
// metadata log, which is how it takes over Kafka's directory (Config.Inherited). Several voters
// must first agree on that log (Config.Agreed).
//
// Start reading at raftlog.go, then Engine.Run and session.go.
package raftlog
