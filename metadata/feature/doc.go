// Package feature describes Kafka's feature levels (KIP-584, KIP-1022): the features,
// their defaults in each release, and what each metadata.version allows.
//
// metadata.version determines which records, versions and fields the metadata log may
// contain. A newer record would stop the nodes that do not know it, so writers check
// the Level first:
//
//	level := img.Level()
//	if level.HasDirectories() { ... }
//	frame = record.AppendFrame(frame, rec, level)
//
// The package has no state and imports no other klamm package. Start reading at Level,
// then All.
package feature
