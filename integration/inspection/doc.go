// Package inspection tests klamm quorum status, klamm metadata recover and the commands
// that read metadata, on running clusters, stopped nodes and single files. The tests
// carry the build tag integration.
//
// Start reading at world_test.go.
package inspection
