package fsck

import (
	"errors"
	"path/filepath"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/logfile/filecache"
	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/segment"
)

// open is a segment.Source that uses no index.
func (c *checker) open(offset int64) (*segment.Reader, error) {
	if err := c.Progress(0); err != nil || offset >= c.next {
		return nil, err
	}
	i := c.segmentOf(offset)
	file, err := segment.OpenHandle(filecache.New(c.view, 1, zerolog.Nop()), c.path(c.bases[i], segment.LogSuffix), false)
	if err != nil {
		return nil, err
	}
	size, _ := file.Size() // the view knows it
	return &segment.Reader{
		File: file, Dir: c.Dir, Base: c.bases[i], End: c.end(i), Size: size,
		Offsets: segment.View{EntrySize: segment.OffsetEntrySize},
	}, nil
}

// history reads the real directory, where earlier snapshots have been repaired.
func (c *checker) history() segment.History {
	return segment.History{Source: c.open, FS: c.FS, Dir: c.Dir, First: c.bases[0], Now: time.Now()}
}

func (c *checker) rebuildSnapshot(offset int64) ([]byte, error) {
	restored, err := c.history().Restore(offset-1, offset, nil)
	if err != nil {
		return nil, err
	}
	return producer.AppendSnapshot(nil, restored.State), nil
}

// rebuildIndex returns the content of one index file of segment i.
func (c *checker) rebuildIndex(i int, fault segment.IndexFault) ([]byte, error) {
	s, suffix, state := segment.New(c.bases[i], time.Time{}), filepath.Ext(fault.Path), producer.NewState()
	if suffix == segment.TxnIndexSuffix {
		since := s.Base
		if wrong, ok := errors.AsType[*producer.Mismatch](fault.Err); ok {
			since = min(since, wrong.Since)
		}
		restored, err := c.history().Restore(since, s.Base, nil)
		if err != nil {
			return nil, err
		}
		state = restored.State
	}
	r, err := c.open(s.Base)
	if err != nil {
		return nil, err
	}
	defer r.Release()
	if err := s.Reindex(r, state, c.IndexInterval); err != nil {
		return nil, err
	}
	s.IndexMaxTimestamp()
	switch {
	case suffix == segment.IndexSuffix:
		return s.Offsets.Heap, nil
	case suffix == segment.TimeIndexSuffix:
		return s.Times.Heap, nil
	case len(s.Aborted) == 0:
		return nil, errObsolete
	}
	return producer.AppendAborted(nil, s.Aborted), nil
}
