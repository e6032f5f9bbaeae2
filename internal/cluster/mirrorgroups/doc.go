// Package mirrorgroups compares and copies the groups of a mirror: their positions and their configs.
//
// A position is a committed offset, or a share group's start offset. "Here" is the cluster that runs
// the mirror. The broker that copies the positions periodically, the commands and the simulation all
// take the same three steps:
//
//	here := mirrorgroups.ReadLocal(ctx, cluster, topics)           // local.go
//	there := mirrorgroups.ReadSource(ctx, source, selection)       // source.go
//	err := here.Write(ctx, cluster, here.Advance(there, safe))     // compare.go
//
// Nothing is remembered between two comparisons, so a position that was lost or deleted here is
// copied again. The only state is the Standing of a position, which says which cluster's clients have
// set it. The group coordinator stores the Standing with the position:
//
//	Copied ── a commit here ──► Moved ── a commit on the source ──► Conflict
//	   ▲                          ▲                                    │
//	   │                          └───── Chosen ◄──── keep here ───────┤
//	   └───────────────────────────────────────────── keep source ─────┘
//
// The functions of compare.go are pure. finish.go has the last step of a promotion and of a failover.
// The package starts goroutines only within a call.
package mirrorgroups
