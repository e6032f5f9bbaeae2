package sim

import "github.com/klamm/klamm/metadata/snapshot"

// trimMetadataLogs lets each controller write a snapshot, and delete the records that no restart needs. A broker that
// is behind must then continue with FetchSnapshot, and its image must equal that of the others (invariant 8).
func (w *world) trimMetadataLogs() {
	for _, n := range w.controllers() {
		l := n.running()
		if l == nil || l.mayFailDisk {
			continue
		}
		n.must(l.host.Metadata.Log.Roll())
		w.snapshot(n)
		needed, err := snapshot.RestartCheckpoints(n.fs, metadataDir)
		if n.must(err); len(needed) == 0 {
			continue
		}
		config := l.host.Metadata.Log.Config()
		config.RetentionBytes = 0
		l.host.Metadata.Log.SetConfig(config)
		trimmed, err := l.host.Metadata.Log.Retain(needed[0].Offset)
		n.must(err)
		w.tracef("the metadata log of node %d starts at offset %d", n.id, trimmed.Start)
	}
}
