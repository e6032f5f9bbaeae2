package producer

import (
	"errors"
	"fmt"

	"github.com/klamm/klamm/protocol/batch"
)

// ErrStaleSnapshot marks a snapshot that has a valid CRC but describes other batches.
var ErrStaleSnapshot = errors.New("snapshot does not match the log")

// SnapshotCheck compares a snapshot with batches below its offset.
type SnapshotCheck struct {
	// Latest is the highest offset that the snapshot names, or −1.
	Latest int64

	byID, byLastOffset map[int64]*Entry
	expiredMs          int64
	open               map[int64]bool // by producer
}

// NewSnapshotCheck starts a check. The snapshot may lack the producer of a batch whose
// timestamp is at most expiredMs.
func NewSnapshotCheck(entries []Entry, expiredMs int64) *SnapshotCheck {
	c := &SnapshotCheck{Latest: -1, byID: map[int64]*Entry{}, byLastOffset: map[int64]*Entry{}, expiredMs: expiredMs, open: map[int64]bool{}}
	for i := range entries {
		p := &entries[i]
		c.byID[p.ID] = p
		if p.Count > 0 {
			c.byLastOffset[p.Batches[0].LastOffset] = p
			c.Latest = max(c.Latest, p.Batches[0].LastOffset)
		}
	}
	return c
}

// Add checks a batch. Its header is enough.
func (c *SnapshotCheck) Add(b batch.Batch) error {
	p, named := c.byID[b.ProducerID()], c.byLastOffset[b.LastOffset()]
	ok := true
	switch {
	case named != nil:
		ok = named == p && !b.IsControl() && p.LastSequence() == b.LastSequence()
	case !b.HasProducerID() || b.RecordCount() == 0:
	case p == nil:
		ok = b.MaxTimestamp() <= c.expiredMs
	case b.IsControl():
		ok = p.TxnFirstOffset == NoTxn || p.TxnFirstOffset > b.BaseOffset()
	case p.Count > 0:
		ok = p.Batches[0].LastOffset > b.LastOffset()
	}
	if !ok {
		return fmt.Errorf("%w at offset %d", ErrStaleSnapshot, b.BaseOffset())
	}
	if b.IsControl() {
		delete(c.open, b.ProducerID())
	} else if b.IsTransactional() && b.RecordCount() > 0 {
		c.open[b.ProducerID()] = true
	}
	return nil
}

// SkipDamage is called for damaged batches, which may have ended any transaction.
func (c *SnapshotCheck) SkipDamage() { clear(c.open) }

// Finish checks the open transactions, after consecutive batches up to the snapshot's offset.
func (c *SnapshotCheck) Finish(offset int64) error {
	if c.Latest >= offset {
		return fmt.Errorf("%w: it names the later offset %d", ErrStaleSnapshot, c.Latest)
	}
	for id := range c.open {
		if p := c.byID[id]; p == nil || p.TxnFirstOffset == NoTxn {
			return fmt.Errorf("%w: it lacks the open transaction of producer %d", ErrStaleSnapshot, id)
		}
	}
	return nil
}
