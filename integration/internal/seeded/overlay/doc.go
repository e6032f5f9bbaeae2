// Overlay writes edited copies of a few files of the installed Go toolchain, for go's -overlay flag. With them,
// a seed decides the choices of the runtime (package seeded). Only scripts/sim builds with the overlay.
//
//	go run ./integration/internal/seeded/overlay [-merge FILE] GOROOT DIR
//
// DIR/overlay.json is the value for -overlay. -merge adds the replacements of another overlay, such as a mutation's.
// The repository holds only anchors and replacements (edits.go) and its own files (added), and no file of Go.
//
// # Adapting the overlay to a new Go release
//
//  1. Run scripts/sim 1. It names the release, and each file whose anchor is missing or has another count.
//  2. Read the code around each anchor in both releases, and correct edits.go. The comments there say what the edits
//     must achieve. Then set checkedRelease.
//  3. Look for new sources of chance. Compare both releases for calls of runqput, globrunqput and injectglist that
//     can reach a goroutine of a bubble, for cheaprand and rand in runtime and internal/runtime/maps, and for
//     nanotime in sync and internal/sync.
//  4. Run scripts/sim test ./integration/internal/seeded. Its test uses every known source of chance, with
//     preemptions, collections and system calls.
//  5. Run scripts/repeat scripts/sim test -timeout 2h -run TestReplay ./integration/sim -args -replays 20. It prints the
//     first line in which two runs of a seed differ. The choice that the seed did not make comes shortly before that line.
//
// Until then, go test ./integration/sim runs on the stock runtime, without exact replays or interruptions.
package main
