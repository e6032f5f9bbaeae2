// Package cli has what the families of klamm's commands share: the flags that name a cluster, a node
// or a bucket, the reading of arguments, prompts, output, and the errors that choose an exit code.
//
// A typical command registers ClusterFlags, and passes an operation of package admin and a printer
// to Query. A destructive one calls ClusterFlags.Approve or Preview first. A mistake in the command
// line is reported with an error from Usagef.
//
// The only commands here are those of klamm profile, which write the files that ClusterFlags reads
// and check a login in the same way.
//
// Start reading at cluster_flags.go, then output.go.
package cli
