// Package groups tests the lag metrics, the metrics of groups and klamm group explain against
// running nodes. The tests carry the build tag integration.
//
// Start reading at lag_test.go and explain_test.go.
package groups
