// Package clustertest has the operations on a harness.World that several test packages need:
// administration, a producer load, and sample records. They are not in package harness because
// the exported names of that package can never change.
package clustertest
