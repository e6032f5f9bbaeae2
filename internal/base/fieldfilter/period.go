package fieldfilter

import (
	"strconv"
	"strings"
	"time"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/saturate"
)

// period is the time that a literal stands for. A date stands for its whole day.
type period struct {
	start, end time.Time // end is exclusive
	// isAge is set for a literal that counts back from now, such as 5m, which is also a common text.
	isAge bool
}

// calendarUnits are the beginnings of a time, with the length of the period that each one names.
var calendarUnits = []struct {
	layout        string
	months, hours int
}{
	{"2006", 12, 0},
	{"2006-01", 1, 0},
	{time.DateOnly, 0, 24},
	{"2006-01-02T15", 0, 1},
}

// parsePeriod reads all that grammar.Time does, times before 1970, and the beginning of a time.
func parsePeriod(text string, now time.Time) (_ period, ok bool) {
	normalized := grammar.NormalizeTime(strings.TrimSpace(text))
	for _, unit := range calendarUnits {
		if start, err := time.Parse(unit.layout, normalized); err == nil {
			return period{start: start, end: start.AddDate(0, unit.months, 0).Add(saturate.Duration(unit.hours, time.Hour))}, true
		}
	}
	if at, ok := grammar.AbsoluteTime(text); ok {
		return period{start: at, end: at.Add(time.Nanosecond)}, true
	}
	at, err := grammar.Time(text, now)
	if normalized == "today" || normalized == "yesterday" {
		return period{start: at, end: at.AddDate(0, 0, 1)}, true
	}
	return period{start: at, end: at.Add(time.Nanosecond), isAge: true}, err == nil
}

// locate returns -1 for a time before the period, 0 for one within it, and 1 for one after it.
func (p period) locate(at time.Time) int {
	switch {
	case at.Before(p.start):
		return -1
	case at.Before(p.end):
		return 0
	}
	return 1
}

// parseTime reads the time in a field. A field such as "5m" is not a time.
func parseTime(text []byte) (_ time.Time, ok bool) {
	const maxTimeBytes = 80
	const monthLayout = "2006-01"
	// A search calls this for every record, and each layout that fails allocates an error.
	if len(text) > maxTimeBytes || len(text) < len(monthLayout) || text[4] != '-' {
		return time.Time{}, false
	}
	if len(text) == len(monthLayout) {
		at, err := time.Parse(monthLayout, string(text))
		return at, err == nil
	}
	if text[7] != '-' {
		return time.Time{}, false
	}
	withoutRegion, _, _ := strings.Cut(string(text), "[") // Java appends one, as in +01:00[Europe/Paris]
	return grammar.AbsoluteTime(withoutRegion)
}

// timeOf reads a whole number of units since 1970.
func timeOf(number []byte, unit time.Duration) (_ time.Time, ok bool) {
	if unit >= time.Second {
		count, err := strconv.ParseInt(string(number), 10, 32) // A larger count could overflow.
		return time.Unix(count*int64(unit/time.Second), 0), err == nil
	}
	count, err := strconv.ParseInt(string(number), 10, 64)
	perSecond := int64(time.Second / unit)
	return time.Unix(count/perSecond, count%perSecond*int64(unit)), err == nil
}
