package fsck

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/internal/overlay"
	"github.com/klamm/klamm/storage/vfs"
)

// Replica is a directory to check, and what the checkpoints and the metadata say about it.
type Replica struct {
	FS  vfs.FS
	Dir string

	Clean                         bool
	RecoveryPoint, LogStartOffset int64
	TopicID                       protocol.UUID // zero if unknown
	Compacted                     bool
	IndexInterval                 int32

	// Progress is called as in segment.Check.
	Progress func(bytes int) error
}

// View returns a view of the directory that can be changed without effect.
func (r Replica) View() (*overlay.FS, error) {
	return overlay.New(r.FS, r.Dir, func(path string) bool { return filepath.Ext(path) == segment.CorruptSuffix })
}

// checker is the state of one Check.
type checker struct {
	Replica
	view     *overlay.FS
	bases    []int64
	findings []Finding
	// recoverFrom is the offset from which a start rebuilds all derived files.
	recoverFrom int64
	next        int64 // offset after the last valid batch
	lastGap     gap   // before that batch; usually empty
	damaged     bool
	audit       producer.Audit
	epochs      epochCheck
	snapshots   snapshotCheck
}

// Check returns what is wrong with a replica. It leaves AtStart empty where that depends on
// the outcome of recovery: for damaged records and for partition.metadata.
func Check(r Replica) ([]Finding, error) {
	view, err := r.View()
	if err != nil {
		return nil, err
	}
	c := &checker{Replica: r, view: view, recoverFrom: math.MaxInt64}
	entries, _ := view.ReadDir(r.Dir) // the listing is in memory
	swapping := c.noteLeftovers(entries)
	if entries, err = segment.FinishSwaps(view, r.Dir, entries); err == nil {
		err = c.check(entries)
	}
	for i := range c.findings {
		// Finishing the swap would move records, and the files have other names until then.
		if f := &c.findings[i]; swapping && f.rebuild != nil && filepath.Base(f.Path) != checkpoint.PartitionMetadataFile {
			f.rebuild, f.Problem = nil, f.Problem+"; a repair must wait until a start has finished the compaction"
		}
	}
	return c.findings, err
}

func (c *checker) path(base int64, suffix string) string {
	return filepath.Join(c.Dir, segment.FileName(base, suffix))
}

func (c *checker) add(f Finding) { c.findings = append(c.findings, f) }

// noteLeftovers lists the files of unfinished work, and reports whether a swap is among it.
func (c *checker) noteLeftovers(entries []vfs.Entry) (swapping bool) {
	discardFrom := "~" // sorts after every offset
	for _, e := range entries {
		offset, _, _ := strings.Cut(e.Name, ".")
		if filepath.Ext(e.Name) == segment.CleanedSuffix {
			discardFrom = min(discardFrom, offset)
		}
	}
	for _, e := range entries {
		f := Finding{
			Severity: Note,
			Path:     filepath.Join(c.Dir, e.Name),
			Problem:  "left by an interrupted compaction",
			AtStart:  "removes it",
		}
		switch suffix := filepath.Ext(e.Name); {
		case suffix == segment.SwapSuffix && e.Name < discardFrom:
			swapping, f.AtStart = true, "finishes the compaction"
		case suffix == segment.SwapSuffix, suffix == segment.CleanedSuffix:
		case suffix == durable.TempSuffix:
			f.Problem = "left by an interrupted write"
		case suffix == segment.CorruptSuffix:
			f.Problem, f.AtStart = "holds bytes that an earlier recovery removed from the log", "ignores it"
		default:
			continue
		}
		c.add(f)
	}
	return swapping
}

func (c *checker) check(entries []vfs.Entry) error {
	c.bases = segment.Offsets(entries, segment.LogSuffix)
	if len(c.bases) > 0 {
		c.LogStartOffset = max(c.LogStartOffset, c.bases[0])
		c.snapshots.offsets = slices.DeleteFunc(segment.Offsets(entries, segment.SnapshotSuffix), func(at int64) bool {
			return at < c.bases[0]
		})
		if !c.Clean {
			c.recoverFrom = c.bases[c.segmentOf(c.RecoveryPoint)]
		}
	}
	if err := c.readEpochs(); err != nil {
		return err
	}
	var gaps []gap
	for i, base := range c.bases {
		intact, err := c.checkSegment(i)
		if err != nil {
			return err
		}
		if end := c.end(i); intact && c.next < end && end > c.LogStartOffset && i+1 < len(c.bases) {
			gaps = append(gaps, gap{base, c.next, end})
		}
	}
	c.checkGaps(gaps)
	c.finishEpochs()
	return errors.Join(c.finishSnapshots(), c.checkTopicID())
}

// segmentOf returns the index of the segment that holds an offset, or 0.
func (c *checker) segmentOf(offset int64) int {
	i, found := slices.BinarySearch(c.bases, offset)
	if found {
		return i
	}
	return max(i-1, 0)
}

// end returns the limit for the offsets of segment i.
func (c *checker) end(i int) int64 {
	if i+1 < len(c.bases) {
		return c.bases[i+1]
	}
	return math.MaxInt64
}

// checkSegment checks segment i and its indexes, and reports whether its batches are valid.
func (c *checker) checkSegment(i int) (bool, error) {
	base := c.bases[i]
	path := c.path(base, segment.LogSuffix)
	file, err := c.view.Open(path)
	if err != nil {
		return false, err
	}
	defer file.Close()
	size, _ := file.Size()                      // the view knows it
	if i > 0 && base > c.next && !c.Compacted { // the gap may have held markers
		c.audit, c.snapshots.incomplete = producer.Audit{}, true
	}
	c.next = base
	check := segment.Check{
		Dir:           c.Dir,
		File:          file,
		Base:          base,
		End:           c.end(i),
		Size:          size,
		IndexInterval: c.IndexInterval,
		Progress:      c.Progress,
		Audit:         &c.audit,
		Visit: func(b batch.Batch, position int64) error {
			lacksRecords := b.RecordCount() <= b.LastOffsetDelta()
			followsGap := b.BaseOffset() > c.next && !b.IsLegacy()
			c.Compacted = c.Compacted || lacksRecords || followsGap
			c.next, c.lastGap = b.NextOffset(), gap{base, c.next, b.BaseOffset()}
			c.checkEpoch(b, path, position)
			return c.checkSnapshots(b)
		},
	}
	if size > 0 && base < c.recoverFrom {
		check.FS = c.view
	}
	report, err := segment.Verify(check)
	if bad := report.Damage; bad != nil {
		c.add(Finding{Severity: Damaged, Path: path, Position: &bad.Position, Offset: &report.Next, Problem: bad.Reason})
		c.damaged, c.audit = true, producer.Audit{}
		c.snapshots.incomplete = true
	}
	// The deletion of a segment begins with its offset index.
	_, noIndex := c.view.Stat(c.path(base, segment.IndexSuffix))
	for _, fault := range report.Indexes {
		f := Finding{
			Severity: Repairable, Path: fault.Path, Problem: describe(fault.Err),
			AtStart: "does not trust this index. It rebuilds the index by itself, and loses no records",
			rebuild: func() ([]byte, error) { return c.rebuildIndex(i, fault) },
		}
		if errors.Is(fault.Err, segment.ErrSparse) || (!c.Clean && noIndex != nil) {
			f.Severity = Note
		}
		c.add(f)
	}
	return report.Damage == nil, err
}

func describe(err error) string {
	if errors.Is(err, fs.ErrNotExist) {
		return "the file is missing"
	}
	return err.Error()
}

// checkTopicID checks partition.metadata.
func (c *checker) checkTopicID() error {
	path := filepath.Join(c.Dir, checkpoint.PartitionMetadataFile)
	data, err := vfs.ReadFile(c.view, path)
	var id protocol.UUID
	if err == nil {
		id, err = checkpoint.ParsePartitionMetadata(data)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	switch {
	case err == nil && (id == c.TopicID || c.TopicID == protocol.ZeroUUID):
	case err == nil:
		c.add(Finding{Severity: Note, Path: path, Problem: fmt.Sprintf("the topic ID is %s, but the metadata has %s", id, c.TopicID)})
	case errors.Is(err, checkpoint.ErrUnknownVersion):
		c.add(Finding{Severity: Damaged, Path: path, Problem: err.Error()})
	case c.next == 0 && (!c.Clean || errors.Is(err, fs.ErrNotExist)): // it is due with the first record
	case c.TopicID == protocol.ZeroUUID:
		c.add(Finding{Severity: Damaged, Path: path, Problem: describe(err) + "; the topic ID is unknown, so copy the file from another partition of the topic"})
	default:
		c.add(Replaceable(path, describe(err), "", checkpoint.FormatPartitionMetadata(c.TopicID)))
	}
	return nil
}
