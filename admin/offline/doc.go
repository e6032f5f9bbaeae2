// Package offline works on a node's directories, without a connection to its cluster.
//
//	Format      prepares the directories of a new node
//	Describe    reports what they hold, and what would keep the node from starting
//	FindStrays  lists the stray logs, which a node has set aside
//	OpenRecovery  starts a new quorum after a majority of the voters is lost
//
// The directories may be klamm's or Apache Kafka's. Operations return structs whose JSON is what
// the commands print with --json, and they print nothing themselves. An *InvalidError is a mistake
// in the caller's options; where Kafka's storage tool has a message for it, the text is the same.
//
// Describe and FindStrays only read, so the node may be running. A Recovery locks its directories.
// Format and Recovery.Apply can be repeated after a crash. The package starts no goroutines.
//
// Start reading at dirs.go, then format.go.
package offline
