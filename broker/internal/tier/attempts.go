package tier

import (
	"crypto/sha256"
	"maps"
	"sync"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/storage"
)

// content identifies the bytes of a segment's two objects.
type content struct {
	base, end, bytes int64
	crc              uint32
	meta             [sha256.Size]byte // of what the batches do not determine
}

func contentOf(e *storage.Export, crc uint32) content {
	return content{e.Base, e.End, e.Bytes, crc, sha256.Sum256(append(producer.AppendAborted(nil, e.Aborted), e.Producers...))}
}

// contentOfBorrowed identifies a copy by its original, which never changes.
func contentOfBorrowed(s remote.Segment) content {
	return content{base: s.Base, end: s.End, bytes: s.Bytes, meta: sha256.Sum256([]byte(s.Origin + s.LogName() + s.MetaName()))}
}

// attempts lets the retry of an upload use the same keys. An upload that has failed may have
// succeeded in the store, so new keys would leave a copy of the segment for each attempt.
type attempts struct {
	mu     sync.Mutex
	writer *remote.Writer
	ids    map[content]remote.ID
}

// idFor returns the ID of an earlier attempt with the same content, or else fresh. The writer must
// be settled, and must not commit during the call.
func (a *attempts) idFor(w *remote.Writer, c content, fresh remote.ID) remote.ID {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.writer != w {
		a.writer, a.ids = w, make(map[content]remote.ID)
	}
	// A commit gives up the uploads that it does not name, so their objects may be deleted at any time.
	maps.DeleteFunc(a.ids, func(_ content, id remote.ID) bool { return id.N < w.Manifest.NextUpload })
	if id, found := a.ids[c]; found {
		return id
	}
	a.ids[c] = fresh
	return fresh
}
