package ageclock

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"slices"
	"strconv"
	"time"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
)

// The reference time does not depend on the present reading of this node's wall clock. It comes from
// the peers. The only voter has current metadata even if no peer responds, so it then counts on from
// the last comparison by the monotonic clock. It cannot count while it is stopped, which only delays deletions.

// saveInterval is the time between two writes of the anchor. A crash sets the reference back by at most that.
const saveInterval = 30 * time.Second

// Lead describes a wall clock that is more than MaxLead ahead of the reference time.
type Lead struct {
	By time.Duration
	// Alone is set if no peer has responded. The clock may then be right, if the node was stopped that long.
	Alone bool
}

// String gives the cause and the remedy, as a clause about the broker.
func (l Lead) String() string {
	if l.Alone {
		return fmt.Sprintf("its clock is %v ahead of the time that it has counted since another node last responded; "+
			"start one, or unregister the brokers that will not return", l.By)
	}
	return fmt.Sprintf("its clock is ahead of most other nodes' by %v, and the limit is %v; synchronize the clocks", l.By, MaxLead)
}

// peersTimeMs returns the latest time that at least half of the peers' clocks had reached when a check
// began. If no peer shows a clock, it returns this node's reading.
func peersTimeMs(responses []response, began time.Time, ownMs int64) int64 {
	var times []int64
	for _, r := range responses {
		if r.reading != nil {
			times = append(times, r.reading.TimeMs-r.arrived.Sub(began).Milliseconds())
		}
	}
	if len(times) == 0 {
		return ownMs
	}
	slices.Sort(times)
	return times[len(times)/2]
}

// anchor ties a time that has certainly been reached to a reading of the monotonic clock.
type anchor struct {
	timeMs int64
	at     time.Time
}

func (a anchor) isSet() bool { return !a.at.IsZero() }

func (a anchor) timeMsAt(at time.Time) int64 { return a.timeMs + at.Sub(a.at).Milliseconds() }

// formatTime returns the content of sidefile.ConfirmedTime: the decimal time, and the CRC-32 of its
// digits. Without the checksum, one changed digit could confirm a clock that is years ahead.
func formatTime(timeMs int64) []byte {
	digits := strconv.AppendInt(nil, timeMs, 10)
	return fmt.Appendf(digits, " %08x\n", crc32.ChecksumIEEE(digits))
}

func parseTime(data []byte) (timeMs int64, _ error) {
	digits, _, _ := bytes.Cut(data, []byte(" "))
	timeMs, err := strconv.ParseInt(string(digits), 10, 64)
	if err != nil || !bytes.Equal(data, formatTime(timeMs)) {
		return 0, errors.New("the time does not match its checksum")
	}
	return timeMs, nil
}

// loadAnchor continues from the time that an earlier process has saved, if there is one.
func (c *Clock) loadAnchor() {
	data, err := sidefile.ConfirmedTime.Read(c.cfg.FS, c.cfg.Dir)
	var timeMs int64
	if err == nil {
		timeMs, err = parseTime(data)
	}
	switch {
	case err == nil:
		c.anchor = anchor{timeMs: timeMs, at: time.Now()}
	case !errors.Is(err, fs.ErrNotExist):
		c.log.Warn().Err(err).Str("path", sidefile.ConfirmedTime.Path(c.cfg.Dir)).Msg("ignoring an unreadable confirmed time")
	}
}

// maybeSaveAnchor saves the anchor if the next process may need it, and the last attempt is old enough.
func (c *Clock) maybeSaveAnchor(minAge time.Duration) {
	if !c.anchor.isSet() || time.Since(c.savedAt) < minAge {
		return
	}
	onlyVoter := slices.Equal(c.cfg.Voters(), []protocol.NodeID{c.cfg.Node})
	if !onlyVoter || !c.hasOtherBrokers() {
		return
	}
	c.savedAt = time.Now()
	data := formatTime(c.anchor.timeMsAt(c.savedAt))
	// A power loss may bring back an earlier time, which is safe.
	if err := sidefile.ConfirmedTime.ReplaceUnsynced(c.cfg.FS, c.cfg.Dir, data); err != nil {
		c.log.Warn().Err(err).Str("path", sidefile.ConfirmedTime.Path(c.cfg.Dir)).Msg("cannot save the confirmed time")
	}
}
