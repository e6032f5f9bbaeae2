// Package mirrorgroups compares and copies the groups of a mirror: their positions and their configs.
//
// A position is a committed offset, or a share group's start offset. The broker that runs a mirror's rounds,
// the commands and the simulation all take the same three steps:
//
//	here := mirrorgroups.ReadLocal(ctx, cluster, topics)           // local.go
//	there := mirrorgroups.ReadSource(ctx, source, selection)       // source.go
//	err := here.Write(ctx, cluster, here.Advance(there, safe))     // compare.go
//
// Nothing is remembered between two comparisons, so a position that was lost or deleted here returns.
// What must be remembered is the Standing of a position, which the group coordinator stores with it:
//
//	Copied ── a commit here ──► Moved ── a commit on the source ──► Conflict
//	   ▲                          ▲                                    │
//	   │                          └───── Chosen ◄──── keep here ───────┤
//	   └───────────────────────────────────────────── keep source ─────┘
//
// The functions of compare.go are pure. finish.go has the last step of a promotion and of a failover.
// The package starts goroutines only within a call.
package mirrorgroups
