package backups

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/remote/point"
)

// A point has two times, and either can be wrong: its own if the broker's clock was, and the store's
// if the object was copied. So the store's time only ever makes the choice earlier.

// maxClockDifference allows for the upload of a point, and for the skew of working clocks.
const maxClockDifference = time.Minute

// until is Until without the points that the store's times put after a time.
func (s Store) until(ctx context.Context, at time.Time) (_ []point.ID, warnings []string, _ error) {
	ids, err := s.Until(at)
	if at.IsZero() || (err == nil && ids[0].Time().Equal(at)) { // the caller names a point
		return ids, nil, err
	}
	listed, listErr := s.Backup.Points(ctx)
	if listErr != nil {
		return nil, nil, listErr
	}
	early := slices.IndexFunc(listed, func(l point.Listed) bool { return datedTooLate(l, at) })
	if early >= 0 {
		warnings = append(warnings, fmt.Sprintf("the point of %s was stored at %s, so a clock was wrong; if the store's was right, --at %[1]s takes that point",
			grammar.FormatTime(listed[early].TimeMs), grammar.FormatTime(listed[early].Written.UnixMilli())))
	}
	if err != nil && early >= 0 {
		return nil, nil, fmt.Errorf("%w; %s", err, warnings[0])
	} else if err != nil {
		return nil, nil, err
	}
	doubtful := make(map[point.ID]time.Time)
	for _, l := range listed {
		if datedTooEarly(l, at) {
			doubtful[l.ID] = l.Written
		}
	}
	written, isDoubtful := doubtful[ids[0]]
	trusted := slices.DeleteFunc(slices.Clone(ids), func(id point.ID) bool { return !doubtful[id].IsZero() })
	own, stored := grammar.FormatTime(ids[0].TimeMs), grammar.FormatTime(written.UnixMilli())
	switch {
	case !isDoubtful:
	case len(trusted) == 0:
		return ids, append(warnings, fmt.Sprintf("the point of %s was stored at %s; unless the backup is a copy, a clock was wrong, and the point may have later records", own, stored)), nil
	default:
		warnings = append(warnings, fmt.Sprintf("%d point(s) are left out because they were stored after --at, such as that of %s at %s; if they were copied, --at %[2]s takes that point",
			len(ids)-len(trusted), own, stored))
	}
	return trusted, warnings, nil
}

// datedTooLate reports whether a point claims to be from after a time at which the store had it.
func datedTooLate(l point.Listed, at time.Time) bool {
	const resolution = time.Second // of a store's times
	return !l.Written.IsZero() && !l.Written.After(at) && l.Time().After(at) && l.Time().Sub(l.Written) > 2*resolution
}

// datedTooEarly reports whether a point may be from after a time, whatever it claims. A broker whose
// clock is behind the last point dates the next one a millisecond later.
func datedTooEarly(l point.Listed, at time.Time) bool {
	return l.Written.After(at) && (l.Written.Sub(l.Time()) > maxClockDifference || l.TimeMs == l.PreviousMs+1)
}
