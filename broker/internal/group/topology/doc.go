// Package topology checks the topology of a streams group (KIP-1071) and derives its tasks
// and internal topics from the topics that exist.
//
//	err := topology.Validate(t)              // once, when a member supplies it
//	layout := topology.Configure(t, counts)  // whenever its topics have changed
//
// The partition counts follow Kafka's rules, so that an application finds its internal topics
// acceptable under either coordinator.
//
// Differences from Kafka: Validate refuses what Kafka fails on later with an unknown error,
// such as an index out of range, and it limits the size of a topology.
package topology
