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
		n.must(l.log.Roll())
		w.snapshot(n)
		needed, err := snapshot.RestartCheckpoints(n.fs, metadataDir)
		if n.must(err); len(needed) == 0 {
			continue
		}
		config := l.log.Config()
		config.RetentionBytes = 0
		l.log.SetConfig(config)
		trimmed, err := l.log.Retain(needed[0].Offset)
		n.must(err)
		w.tracef("the metadata log of node %d starts at offset %d", n.id, trimmed.Start)
	}
}
