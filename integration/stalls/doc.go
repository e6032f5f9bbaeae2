// Package stalls tests that a node which hangs or pauses neither stops nor blames the
// others. The tests carry the build tag integration.
package stalls
