package fsck

import (
	"os"
	"path/filepath"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/replay"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

const metadataDir = protocol.MetadataTopic + "-0"

// metadataLog checks the files that only the metadata log's directory has.
type metadataLog struct {
	dir         string
	controller  bool // the directory has had a Raft store
	snapshotEnd int64
	findings    []storage.Finding
}

func (m *metadataLog) report(name string, err error, atStart string) {
	if err != nil {
		m.findings = append(m.findings, storage.Finding{Severity: storage.SeverityDamaged, Path: filepath.Join(m.dir, name), Problem: err.Error(), AtStart: atStart})
	}
}

func (m *metadataLog) check() {
	entries, err := os.ReadDir(m.dir)
	if err != nil {
		return // there is none, or the check of the log reports it
	}
	for _, e := range entries {
		m.controller = m.controller || raftlog.IsStoreFile(e.Name())
		if id, ok := snapshot.ParseFileName(e.Name()); ok {
			m.snapshotEnd = max(m.snapshotEnd, id.Offset)
			_, err := snapshot.Read(vfs.OS(), m.dir, id, func(record.Record) error { return nil })
			m.report(e.Name(), err, "may fail, if no other snapshot can replace it")
		}
	}
	_, _, err = raftlog.ReadElection(m.dir)
	m.report(sidefile.QuorumState.Name, err, "fails")
	if m.controller {
		m.checkRaft()
	}
}

func (m *metadataLog) checkRaft() {
	newest, id, ok, err := snapshot.Newest(vfs.OS(), m.dir)
	if ok {
		_, err = os.Stat(filepath.Join(m.dir, id.FileName()))
	}
	m.report("", err, "fails")
	_, err = raftlog.ReadStored(m.dir, newest, func(e raftlog.Entry) error { return replay.VerifyEntry(e.Data) })
	m.report(sidefile.RaftStore.Name, err, "may fail; see docs/operate/runbook.md#a-lost-metadata-log")
}

// load replays the log as a start does. A broker that cannot fetches the metadata again.
func (m *metadataLog) load(log *storage.Log) error {
	cfg := replay.Config{Log: log, FS: vfs.OS(), Dir: m.dir}
	_, err := replay.New(cfg, zerolog.Nop())
	if cfg.Observer = !m.controller; err != nil && cfg.Observer {
		m.report("", err, "fails on a controller; a broker that lacks a snapshot fetches all metadata again")
		_, err = replay.New(cfg, zerolog.Nop())
	}
	return err
}
