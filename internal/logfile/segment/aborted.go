package segment

import (
	"fmt"
	"io"
	"sort"

	"github.com/klamm/klamm/internal/logfile/producer"
)

// AbortedSearch collects the aborted transactions that overlap the offsets From up to To
// (exclusive). A transaction is listed in the segment of its marker, which can be any later
// one. So the caller adds the segments' indexes in order, until Done is set.
type AbortedSearch struct {
	From, To int64
	Found    []producer.AbortedTxn
	Done     bool
}

// Add searches entries that are sorted by the offset of their markers.
func (q *AbortedSearch) Add(txns []producer.AbortedTxn) {
	first := sort.Search(len(txns), func(i int) bool { return txns[i].LastOffset >= q.From })
	for _, t := range txns[first:] {
		if t.FirstOffset < q.To {
			q.Found = append(q.Found, t)
		}
		if q.Done = t.StableOffset() >= q.To; q.Done {
			return
		}
	}
}

// TxnIndex is the open transaction index of the segment from offset Base up to End.
type TxnIndex struct {
	File      io.ReaderAt
	Path      string
	Size      int64
	Base, End int64
	// Tail are the entries after those of the file.
	Tail []producer.AbortedTxn
}

// AddFile searches an index file, reading only the pages that it needs. It returns a
// *producer.Mismatch for invalid content.
func (q *AbortedSearch) AddFile(x TxnIndex) error {
	buf := PageBuffers.Get().(*[PageSize]byte)
	defer PageBuffers.Put(buf)
	const step = PageSize / producer.TxnEntrySize * producer.TxnEntrySize
	read := func(page int) ([]producer.AbortedTxn, error) {
		at := int64(page) * step
		p := buf[:min(step, x.Size-at)]
		switch n, err := x.File.ReadAt(p, at); {
		case n == len(p):
		case isGone(err):
			return nil, &producer.Mismatch{Marker: x.Base, Since: x.Base, Reason: "the file was removed or resized"}
		default:
			return nil, fmt.Errorf("read %s at %d: %w", x.Path, at, err)
		}
		txns, err := producer.ParseAbortedIn(p, x.Base, x.End)
		if err != nil {
			return nil, &producer.Mismatch{Marker: x.Base, Since: x.Base, Reason: err.Error()}
		}
		return txns, nil
	}
	pages := int((x.Size + step - 1) / step)
	first := sort.Search(pages, func(page int) bool {
		txns, err := read(page)
		return err != nil || txns[len(txns)-1].LastOffset >= q.From // the loop below reports the error
	})
	for page := first; page < pages && !q.Done; page++ {
		txns, err := read(page)
		if err != nil {
			return err
		}
		q.Add(txns)
	}
	if !q.Done {
		q.Add(x.Tail)
	}
	return nil
}
