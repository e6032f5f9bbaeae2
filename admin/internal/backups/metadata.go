package backups

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol/batch"
)

// Metadata downloads the checkpoint of the newest point at or before a time, which may be zero.
func (s Store) Metadata(ctx context.Context, at time.Time) (inspect.Source, error) {
	ids, err := s.Until(at)
	if err != nil {
		return nil, err
	}
	p, err := s.Backup.Read(ctx, ids[0])
	if err != nil {
		return nil, err
	}
	data, err := s.Backup.Checkpoint(ctx, p)
	name := fmt.Sprintf("the recovery point of %s in store %s", grammar.FormatTime(p.ID.TimeMs), s.ID)
	return checkpoint{name, snapshot.ID{Offset: p.Metadata.Offset + 1, Epoch: p.Metadata.Epoch}, data, p.Metadata.Omitted}, err
}

// checkpoint is an inspect.Source without a log.
type checkpoint struct {
	name    string
	id      snapshot.ID
	data    []byte
	omitted []string
}

// OmittedSecrets names the secrets that the backup has left out.
func (c checkpoint) OmittedSecrets() []string { return c.omitted }

func (c checkpoint) String() string { return c.name }

func (c checkpoint) Extent() (inspect.Extent, error) {
	return inspect.Extent{Start: -1, Checkpoints: []snapshot.ID{c.id}}, nil
}

func (c checkpoint) ReadCheckpoint(_ snapshot.ID, each func(record.Record) error) (snapshot.Header, error) {
	return snapshot.Decode(bytes.NewReader(c.data), each)
}

func (checkpoint) ReadLog(int64, func(batch.Batch) error) error { return nil }
