// Package grouprecord has the records that consumer, share and streams groups keep in
// __consumer_offsets, in Kafka's format.
//
// A key is its type (int16), the group ID and, for some types, a member ID or a pattern; the
// strings have an int16 length. A value is its version (int16, always 0) and a struct in
// Kafka's flexible encoding (KIP-482). The Go structs in values.go define the layouts:
//
//	value := grouprecord.Encode(&grouprecord.ConsumerGroup{Epoch: 2})
//	group, err := grouprecord.Decode[grouprecord.ConsumerGroup](value)
//
// Fields are encoded in order. A pointer is nullable. The struct tag `kafka:"tag=N"` makes a
// tagged field, which is omitted if it is zero, empty or equal to `default=N`; these come last.
// Unknown tagged fields are skipped.
package grouprecord
