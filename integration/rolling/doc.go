// Package rolling tests rolling restarts, leader changes and reads from the nearest
// replica, with three client libraries at their default settings. Applications must see
// no error, lost record, unknown topic or offset out of range. The tests carry the
// build tag integration.
//
// Durations are logged with -v, not asserted. -partitions sets the size of
// TestStopsOfManyPartitions (`make stops`), and -suite adds franz-go's own tests (`make
// franz`).
//
// Start reading at rolling_test.go.
package rolling
