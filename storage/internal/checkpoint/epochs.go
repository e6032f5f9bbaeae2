package checkpoint

import (
	"fmt"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/klamm/klamm/protocol"
)

// EpochsFile is the name of the leader epoch checkpoint in a replica's directory.
const EpochsFile = "leader-epoch-checkpoint"

// undefined is the epoch and end offset of a lookup without a result.
const undefined = -1

// EpochEntry is the first offset of a leader epoch.
type EpochEntry struct {
	Epoch protocol.LeaderEpoch `json:"epoch"`
	Start int64                `json:"start"`
}

// Epochs is the history of leader epochs of one log, in memory; both
// columns strictly grow. It is what leader-epoch-checkpoint holds. The file may
// lag behind by what a recovery reads from the batches: it is written before
// the recovery point passes an entry (Log.Flush). Guarded by Log.mu.
type Epochs struct {
	Entries []EpochEntry
	// Saved is the file's content, or UnreadableEpochs. Neither slice is modified in place.
	Saved []EpochEntry
}

// UnreadableEpochs differs from every history, so it forces the file to be rewritten.
var UnreadableEpochs = []EpochEntry{{undefined, undefined}}

// Unsaved reports whether the file must be written. Epochs without records do not count,
// because a start drops them.
func (c *Epochs) Unsaved(leo int64) bool {
	entries, saved := recorded(c.Entries, leo), recorded(c.Saved, leo)
	// Every flush asks. After a save both slices share their memory, so the usual answer needs no comparison.
	isShared := len(entries) == len(saved) && (len(saved) == 0 || &entries[0] == &saved[0])
	return !isShared && !slices.Equal(entries, saved)
}

// recorded returns the entries that start below the log end offset.
func recorded(entries []EpochEntry, leo int64) []EpochEntry {
	n := begunBy(entries, leo-1)
	return entries[:n:n]
}

// Assign notes that an epoch starts at an offset. Entries that contradict it
// go: those of this or a later epoch, and those that start there or later.
func (c *Epochs) Assign(epoch protocol.LeaderEpoch, start int64) {
	if n := len(c.Entries); n > 0 {
		last := c.Entries[n-1]
		if last.Epoch == epoch && last.Start <= start {
			return
		}
	}
	keep := len(c.Entries)
	for keep > 0 && (c.Entries[keep-1].Epoch >= epoch || c.Entries[keep-1].Start >= start) {
		keep--
	}
	c.Entries = append(c.Entries[:keep:keep], EpochEntry{epoch, start})
}

// Latest returns the newest epoch.
func (c *Epochs) Latest() (protocol.LeaderEpoch, bool) {
	if len(c.Entries) == 0 {
		return undefined, false
	}
	return c.Entries[len(c.Entries)-1].Epoch, true
}

// EndOffsetFor returns the largest known epoch that is not above the one asked
// for, and the offset at which it ends (exclusive): where the logs of a leader
// and of a follower with that last epoch may part (KIP-101, KIP-279). It is −1,
// −1 where the epoch is unknown or newer than all we know.
func (c *Epochs) EndOffsetFor(epoch protocol.LeaderEpoch, leo int64) (protocol.LeaderEpoch, int64) {
	latest, ok := c.Latest()
	switch {
	case !ok || epoch == undefined || epoch > latest:
		return undefined, undefined
	case epoch == latest:
		return epoch, leo
	}
	higher := sort.Search(len(c.Entries), func(i int) bool { return c.Entries[i].Epoch > epoch })
	if higher == 0 {
		// Older than all we have: it ended where the first of ours began.
		return epoch, c.Entries[0].Start
	}
	return c.Entries[higher-1].Epoch, c.Entries[higher].Start
}

// EpochFor returns the epoch in which the record at an offset was appended.
func (c *Epochs) EpochFor(offset int64) protocol.LeaderEpoch {
	begun := begunBy(c.Entries, offset)
	if begun == 0 {
		return undefined
	}
	return c.Entries[begun-1].Epoch
}

// IsCorrected reports whether the history has an epoch for an offset that the file does not have for it.
func (c *Epochs) IsCorrected(offset int64) bool {
	return (&Epochs{Entries: c.Saved}).EpochFor(offset) != c.EpochFor(offset)
}

// begunBy counts the entries that start at or below an offset.
func begunBy(entries []EpochEntry, offset int64) int {
	return sort.Search(len(entries), func(i int) bool { return entries[i].Start > offset })
}

// TruncateFromEnd drops the epochs that start at or after the new log end.
func (c *Epochs) TruncateFromEnd(leo int64) {
	c.Entries = recorded(c.Entries, leo)
}

// TruncateFromStart makes the epoch of the new log start begin there, and
// drops those before it.
func (c *Epochs) TruncateFromStart(logStart int64) {
	if len(c.Entries) == 0 || c.Entries[0].Start > logStart {
		return
	}
	keep := max(begunBy(c.Entries, logStart)-1, 0)
	if keep == 0 && c.Entries[0].Start == logStart {
		return
	}
	c.Entries = slices.Clone(c.Entries[keep:])
	c.Entries[0].Start = logStart
}

// FormatEpochs writes the entries as leader-epoch-checkpoint: version, number
// of entries, then "epoch offset" lines.
func FormatEpochs(entries []EpochEntry) []byte {
	b := fmt.Appendf(nil, "%s\n%d\n", checkpointVersion, len(entries))
	for _, e := range entries {
		b = fmt.Appendf(b, "%d %d\n", e.Epoch, e.Start)
	}
	return b
}

// ParseEpochs decodes leader-epoch-checkpoint.
func ParseEpochs(data []byte) ([]EpochEntry, error) {
	lines, err := checkpointLines(data)
	if err != nil {
		return nil, err
	}
	var entries []EpochEntry
	for i, line := range lines {
		left, right, _ := strings.Cut(line, " ")
		epoch, err1 := strconv.ParseInt(left, 10, 32)
		start, err2 := strconv.ParseInt(right, 10, 64)
		if err1 != nil || err2 != nil || epoch < 0 || start < 0 {
			return nil, fmt.Errorf("line %d: expected epoch and offset, found %q", i+3, line)
		}
		if n := len(entries); n > 0 && (entries[n-1].Epoch >= protocol.LeaderEpoch(epoch) || entries[n-1].Start >= start) {
			return nil, fmt.Errorf("line %d: %q is not above the line before", i+3, line)
		}
		entries = append(entries, EpochEntry{protocol.LeaderEpoch(epoch), start})
	}
	return entries, nil
}

// Observe records the epoch of a batch in the log.
func (c *Epochs) Observe(epoch protocol.LeaderEpoch, offset int64) {
	if epoch >= 0 && c.EpochFor(offset) != epoch {
		c.Assign(epoch, offset)
	}
}

// Replace substitutes the epochs seen in the batches for the entries between two offsets.
// The file can have an epoch without records there, if the log went on with the records of
// an earlier leader.
func (c *Epochs) Replace(from, to int64, seen []EpochEntry) {
	at := slices.IndexFunc(c.Entries, func(e EpochEntry) bool { return e.Start >= to })
	var later []EpochEntry
	if at >= 0 {
		later = c.Entries[at:]
	}
	c.TruncateFromEnd(from)
	for _, e := range seen {
		c.Observe(e.Epoch, e.Start)
	}
	for _, e := range later {
		if latest, ok := c.Latest(); !ok || e.Epoch > latest {
			c.Assign(e.Epoch, e.Start)
		}
	}
}
