// Package sidefile lists the files that klamm keeps beside Kafka's, and reads and writes them.
//
// It owns their names and the steps that make a change survive a power loss. The package that uses
// a file owns its content, and passes the directory:
//
//	err := sidefile.Voted.Create(fsys, dir)          // a marker file, of which only the name counts
//	err = sidefile.Boot.Replace(fsys, dir, data)     // content, which changes atomically
//
// Create, Replace and Remove are durable when they return. Each has a variant that leaves out the
// sync of the directory, for a caller that syncs once for several changes or can repeat a change
// that a power loss has undone. A few files have a writer of their own, which their entries in
// list.go name.
//
// Files with variable names are not listed: the sidecars of snapshots (metadata/snapshot), and the
// copies that a recovery, a repair or a migration sets aside.
//
// To add a file, declare it in list.go and give it a row in docs/internals/formats.md. Choose a name and a place
// that Kafka and earlier releases ignore.
package sidefile
