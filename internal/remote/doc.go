// Package remote defines how partitions are stored in a bucket: the keys, the formats, the
// protocol that fences former leaders, and the decisions about what to delete. broker/internal/tier
// runs them.
//
// Below the store ID, a bucket holds:
//
//	store                                          empty; shows that this is the cluster's bucket
//	deleted/TOPIC-ID                               empty; the topic's objects may be deleted
//	topics/TOPIC-ID/PARTITION/BASE.EPOCH-N.log     whole batches, byte for byte
//	topics/TOPIC-ID/PARTITION/BASE.EPOCH-N.meta    their index and producer snapshot (index.go)
//	topics/TOPIC-ID/PARTITION/BASE.EPOCH-N.page    older entries of a manifest
//	topics/TOPIC-ID/PARTITION/manifests/E-S.json   the list of segments (manifest.go)
//	topics/TOPIC-ID/PARTITION/writers/EPOCH.ID     empty; a process claims a leader epoch (claim.go)
//	backup/                                        recovery points (package point)
//
// N counts the uploads of a leader epoch. E and S are 9999999999 minus the leader epoch and a
// sequence number, so the newest manifest is listed first. Sequence 0 is the fence: an empty object
// with which a leader fences the leaders of earlier epochs. No key is ever written with two
// different contents.
//
// A new leader writes its fence, lists the manifests, and continues from the first one listed. To
// commit, it writes the next manifest, lists again, and checks that this manifest is listed first.
// A successor's fence therefore either precedes that listing, and the commit fails, or follows it,
// and the successor sees the manifest. This needs no conditional writes, which some stores ignore.
//
// All formats have version 1, and readers refuse any other. The package has no goroutines that
// outlive a call. Start reading at writer.go.
package remote
