// Package mistakes makes an operator's mistakes on the real binary: wrong directories, roles and
// voters, unmounted and lost volumes, and restored copies. A node must not take data that it cannot
// find for a new cluster, however often a supervisor starts it, and every record must be back once
// the mistake is undone. The tests also run the procedures of docs/quorum.md and docs/install.md
// that repair these states.
package mistakes
