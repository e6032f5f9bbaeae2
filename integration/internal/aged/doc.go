// Package aged gives a new cluster the stored data of an old one, in seconds. The files have Kafka's
// formats, so klamm, its releases and Kafka open them.
//
// Create the topics, shut the brokers down cleanly, and then replace their empty replicas:
//
//	log, err := aged.Generate(dir, aged.DefaultSegmentBytes, aged.Records(500<<20))
//	err = log.Link(logDir, "idle")    // every replica of the topic shares the segments
//	err = log.Copy(logDir, "written") // for a topic that is written or truncated
//
// Only segments are shared. Each replica has its own indexes, because a node renames, shortens and
// extends them. They take 0.5 % of a segment's size.
//
// cluster.go has the steps for a harness.World, with the build tag integration. The other files
// work outside of a test, so that package compare can use them.
//
// Start reading at log.go, then content.go.
package aged
