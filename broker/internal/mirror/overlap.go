package mirror

import (
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// checkOverlap compares the log's last batch with the source's batch at that offset. Either side may
// have compacted it, so only the records that both have count.
func (p *partition) checkOverlap(st replica.TierState, theirs batch.Batch) error {
	if err := theirs.CheckCRC(); err != nil {
		return fmt.Errorf("the source has sent a corrupt batch at offset %d: %w", theirs.BaseOffset(), err)
	}
	leo := st.Log.LEO()
	ours, err := p.readLast(st)
	if err != nil {
		return fmt.Errorf("read the last batch of the copy: %w", err)
	}
	offset, differs, err := firstDifference(ours, theirs)
	if err != nil {
		return err
	}
	// Equal records in another leader epoch were written again after a truncation, which may have changed earlier ones.
	remembered := p.last.nextOffset == leo && p.last.sourceEpoch >= 0 && theirs.LeaderEpoch() >= 0 && theirs.BaseOffset() < leo
	if !differs && remembered && theirs.LeaderEpoch() != p.last.sourceEpoch {
		offset, differs = leo-1, true
	}
	if differs {
		return p.stop(fmt.Sprintf("the copy differs from the source at or before offset %d, so the source has lost records and written others", offset))
	}
	if p.last.nextOffset != leo {
		p.last = lastBatch{leo, -1, ours.MaxTimestamp()}
	}
	return nil
}

var errDownloading = errors.New("it is being downloaded from the bucket")

func (p *partition) readLast(st replica.TierState) (batch.Batch, error) {
	leo := st.Log.LEO()
	records, err := st.Log.Read(leo-1, 1, leo, true)
	if leo <= st.Log.LocalLogStartOffset() {
		var fetched replica.Fetched
		fetched, err = p.replica.Fetch(replica.FetchRequest{
			Offset: leo - 1, MaxBytes: 1, MinOneBatch: true, Replica: protocol.NoNode, CurrentLeaderEpoch: p.epoch, LastFetchedEpoch: -1,
		})
		if records = fetched.Records; err == nil && records == nil {
			err = errDownloading
		}
	}
	if err != nil {
		return nil, err
	}
	defer records.Release()
	stored, err := records.Bytes()
	if err != nil {
		return nil, err
	}
	b, _, err := batch.Next(stored)
	if err != nil {
		return nil, err
	}
	return append(batch.Batch(nil), b...), b.CheckCRC()
}

// firstDifference returns the first offset at which both batches have a record, but not the same.
func firstDifference(ours, theirs batch.Batch) (offset int64, differs bool, _ error) {
	digests := make(map[int64][sha256.Size]byte)
	err := ours.Each(func(r batch.Record) error {
		digests[ours.BaseOffset()+int64(r.OffsetDelta)] = digest(ours, r)
		return nil
	})
	if err != nil {
		return 0, false, err
	}
	err = theirs.Each(func(r batch.Record) error {
		at := theirs.BaseOffset() + int64(r.OffsetDelta)
		if own, common := digests[at]; common && !differs && own != digest(theirs, r) {
			offset, differs = at, true
		}
		return nil
	})
	return offset, differs, err
}

// digest covers what a consumer sees of a record.
func digest(b batch.Batch, r batch.Record) [sha256.Size]byte {
	h := sha256.New()
	field := func(value []byte) {
		fmt.Fprint(h, value == nil, len(value), ":")
		h.Write(value)
	}
	fmt.Fprint(h, b.IsControl(), b.IsTransactional(), r.Timestamp, ":")
	field(r.Key)
	field(r.Value)
	for header := range r.Headers.All() {
		field([]byte(header.Key))
		field(header.Value)
	}
	return [sha256.Size]byte(h.Sum(nil))
}
