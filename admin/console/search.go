package console

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/base/fieldfilter"
)

// The limits of one page of a search.
const (
	maxSearchBytes = 64 << 20
	maxTailBytes   = 8 << 20 // lower, because a live tail repeats its search
	maxSearchTime  = 3 * time.Second
	maxFilters     = 8
	maxCursorBytes = 200 << 10 // below the server's limit for a request's headers
)

// cursor has the offset below which each partition remains to be searched.
type cursor map[int32]int64

// String returns pairs of a partition and its offset, as in 0-120.3-55.
func (c cursor) String() string {
	var pairs []string
	for _, partition := range slices.Sorted(maps.Keys(c)) {
		pairs = append(pairs, fmt.Sprintf("%d-%d", partition, c[partition]))
	}
	return strings.Join(pairs, ".")
}

// parseCursor returns nil for "", which begins a search.
func parseCursor(text string) (cursor, error) {
	if text == "" {
		return nil, nil
	}
	c := cursor{}
	for pair := range strings.SplitSeq(text, ".") {
		left, right, _ := strings.Cut(pair, "-")
		partition, partitionErr := strconv.ParseUint(left, 10, 31)
		offset, offsetErr := strconv.ParseUint(right, 10, 63)
		if partitionErr != nil || offsetErr != nil {
			return nil, fmt.Errorf("%q in the link is not a partition and an offset; start the search again", clip(pair))
		}
		c[int32(partition)] = int64(offset)
	}
	return c, nil
}

// recordFilters returns the filters as they were typed. Case and spaces matter.
func (q query) recordFilters() []string {
	return slices.DeleteFunc(slices.Clone(q.Values["q"]), func(text string) bool { return text == "" })
}

func (v *viewer) parseSearch(q query, now time.Time) (s admin.Search, err error) {
	s.Topic, s.Limit, s.ReadCommitted = q.Get("name"), pageRows, q.Has("committed")
	s.MaxBytes, s.MaxTime = choose[int64](q.Has("live"), maxTailBytes, maxSearchBytes), maxSearchTime
	if s.From, err = admin.ParsePosition(cmp.Or(strings.TrimSpace(q.Get("from")), "start"), now); err != nil {
		return s, err
	}
	if text := strings.TrimSpace(q.Get("until")); text != "" {
		until, err := admin.ParsePosition(text, now)
		if err != nil {
			return s, err
		}
		s.Until = &until
		if until.Before(s.From) {
			return s, fmt.Errorf("the end %q comes before the start %q", text, q.Get("from"))
		}
	}
	for _, text := range q.recordFilters() {
		filter, err := admin.ParseFilter(text)
		if err != nil {
			return s, err
		}
		if s.Filters = append(s.Filters, filter); len(s.Filters) > maxFilters {
			return s, fmt.Errorf("a search takes at most %d filters", maxFilters)
		}
	}
	if text := strings.TrimSpace(q.Get("where")); text != "" {
		filter, err := admin.ParseWhere(text)
		if err != nil {
			if instead := fieldfilter.SuggestFilter(text); instead != "" {
				return s, fmt.Errorf("%w; to search headers or text, enter %s as a filter", err, clip(instead))
			}
			return s, err
		}
		s.Filters = append(s.Filters, filter)
	}
	if !q.Has("raw") {
		s.Decoder = choose(len(s.Filters) > 0, v.cfg.Decoder, admin.TolerantDecoder(v.cfg.Decoder))
	}
	s.Before, err = parseCursor(q.Get("before"))
	return s, cmp.Or(err, q.checkNotations())
}

// searchedPartitions divides the listed partitions, or all, by whether their leader has responded.
func searchedPartitions(t *admin.Topic, list string) (available, unavailable []int32, _ error) {
	listed := map[int32]bool{}
	for text := range strings.FieldsSeq(strings.ReplaceAll(list, ",", " ")) {
		p, err := choosePartition(t, text)
		if err != nil {
			return nil, nil, err
		}
		listed[p.Partition] = true
	}
	for _, p := range t.Partitions {
		switch {
		case len(listed) > 0 && !listed[p.Partition]:
		case p.HighWatermark < 0:
			unavailable = append(unavailable, p.Partition)
		default:
			available = append(available, p.Partition)
		}
	}
	return available, unavailable, nil
}

func (v *viewer) search(ctx context.Context, q query) (g.Node, error) {
	t, err := v.cluster.Topic(ctx, q.Get("name"))
	if err != nil {
		return nil, err
	}
	results, err := v.searchResults(ctx, q, t)
	content := group(v.topicTop(ctx, t, "search"), el("div.toolbar", searchForm(q)), results)
	if next, ok := results.(reloading); ok {
		return reloading{content, next.url}, err
	}
	return content, err
}

func (v *viewer) searchResults(ctx context.Context, q query, t *admin.Topic) (g.Node, error) {
	s, err := v.parseSearch(q, time.Now())
	if err != nil {
		return nil, badRequestf("%v", err)
	}
	available, unavailable, err := searchedPartitions(t, q.Get("partition"))
	if err != nil {
		return nil, err
	}
	skipped := g.If(len(unavailable) > 0, notice(warn, []g.Node{group(
		"These partitions are unavailable and were not searched: ", clip(ids(unavailable...)), ". ", link(to("/explain", "name", t.Name), "Explain why"))}))
	s.Partitions = available
	if len(available) == 0 {
		return skipped, nil
	}
	var skipsSchemas atomic.Bool
	s.OnUnreadable = func(r *admin.Record) {
		if key, value := r.Encodings(); r.DecodeError == "" && (key != admin.NotEncoded || value != admin.NotEncoded) {
			skipsSchemas.Store(true)
		}
	}
	result, err := v.cluster.Search(ctx, s)
	if err != nil {
		return nil, err
	}
	for _, p := range unavailable { // a later page searches those that have returned
		result.Before[p] = choose(s.Before == nil, math.MaxInt64, s.Before[p])
	}
	list := empty(noMatchesText(result))
	if len(result.Records) > 0 {
		list = el("div.records", table(result.Records, append([]string{"Partition.num.tight"}, recordColumns()...), func(r admin.Record) []any {
			return append([]any{r.Partition}, recordCells(q, r)...)
		}))
	}
	progress := searchProgress(q, result)
	hint := registryHint(skipsSchemas.Load() || slices.ContainsFunc(result.Records, needsRegistry))
	content := group(skipped, notice(warn, searchWarnings(s, result)), hint, notice(warn, conditionHints(q)),
		card(progress, list, g.If(len(result.Records) == pageRows, progress)))
	if q.Has("live") {
		return liveTail(q, result, content)
	}
	return content, nil
}

// liveTail warns of new offsets that the search did not reach. Each load passes the ends of the
// partitions to the next in the parameter seen.
func liveTail(q query, result *admin.SearchResult, content g.Node) (g.Node, error) {
	seen, err := parseCursor(q.Get("seen"))
	if err != nil {
		return nil, badRequestf("%v", err)
	}
	var skipped int64
	for partition := range result.Ends {
		skipped += max(0, result.Before[partition]-seen[partition])
	}
	var warnings []string
	if seen != nil && skipped > 0 {
		warnings = append(warnings, "The live tail skipped up to "+number(skipped)+" records since its last reload. To see all, use klamm topic consume.")
	}
	ends := cursor(result.Ends).String()
	if len(ends) > maxCursorBytes {
		ends, warnings = "", append(warnings, "The live tail may skip records. Choose fewer partitions to see how many.")
	}
	return reloading{group(notice(warn, warnings), content), q.with("seen", ends)}, nil
}

// searchWarnings gives the reasons why matches may be missing.
func searchWarnings(s admin.Search, result *admin.SearchResult) (warnings []string) {
	if result.Stopped {
		warnings = append(warnings, fmt.Sprintf("The search stopped at its limit of %s or %v. The offsets that are left may hold more matches, including newer ones.",
			size(s.MaxBytes), s.MaxTime))
	}
	if result.Unreadable > 0 {
		warnings = append(warnings, "The search is incomplete: "+number(result.Unreadable)+
			" of the records could not be decoded, are not JSON, have a key whose fields need a condition, or took too long for a regular expression, and may match. "+
			"A search without filters shows them.")
	}
	if len(s.Filters) > 0 && slices.ContainsFunc(result.Records, func(r admin.Record) bool { return r.Truncated }) {
		warnings = append(warnings, "Some records are too large to be searched. They are listed whether or not they match.")
	}
	for _, filter := range s.Filters {
		for _, hint := range filter.Hints() {
			warnings = append(warnings, "Check the condition: "+hint+".")
		}
	}
	return warnings
}

func noMatchesText(result *admin.SearchResult) string {
	switch {
	case result.Stopped:
		return "No records have been found so far."
	case result.Unreadable > 0:
		return "None of the readable records match."
	}
	return "No records were found."
}

// conditionHints offers to turn each text filter that looks like a comparison into a condition on fields.
// For a comparison of a header, it gives the filter's syntax.
func conditionHints(q query) (hints []g.Node) {
	for i, text := range q.recordFilters() {
		if corrected := fieldfilter.CorrectFilter(text); corrected != "" {
			hints = append(hints, group("The filter ", el("code", clip(text)), " searches for that exact text. To compare a header, enter ", el("code", clip(corrected)), "."))
		}
		condition := fieldfilter.Suggest(text)
		if condition == "" {
			continue
		}
		if present := strings.TrimSpace(q.Get("where")); present != "" {
			condition = "(" + present + ") and (" + condition + ")"
		}
		others := query{maps.Clone(q.Values)}
		others.Values["q"] = slices.Delete(q.recordFilters(), i, i+1)
		hints = append(hints, group("The filter ", el("code", clip(text)), " searches for that exact text. ",
			link(others.with("where", condition, "before", ""), "Compare the field instead")))
	}
	return hints
}

func searchForm(q query) g.Node {
	filters := q.recordFilters()
	filters = append(filters, "")[:min(len(filters)+1, maxFilters)]
	tail := q.with("live", choose(q.Has("live"), "", "1"), "before", "", "until", "")
	where := q.field("Where", "where", "fields match, as in value.total > 100")
	return q.form([]string{"name"},
		el("div.line.filters", g.Map(filters, func(text string) g.Node {
			return el("input", attrs("type", "search", "name", "q", "value", text, "aria-label", "Filter",
				"placeholder", choose(len(filters) > 1, "A further filter", "Text, key=TEXT, value~REGEXP or header:NAME=TEXT")))
		}), where, submit("Search"), button(tail, choose(q.Has("live"), "Stop the live tail", "Live tail"))),
		q.options([]string{"partition", "from", "until", "key", "value", "committed", "raw"},
			q.field("Partitions", "partition", "such as 0,3"), q.field("From", "from", "offset, time or 2h"), q.field("Until", "until", "offset, time or 15m"),
			q.notationFields(), q.checkbox("Committed only", "committed"), q.checkbox("Do not decode", "raw")))
}

// searchProgress says how far a search got, and links to its continuation.
func searchProgress(q query, result *admin.SearchResult) g.Node {
	older, left := "", "Nothing is left to search."
	if len(result.Before) > 0 {
		left = "Nothing is left in the available partitions."
	}
	if result.Remaining > 0 {
		left = "Offsets left: " + number(result.Remaining) + "."
		if next := cursor(result.Before).String(); len(next) <= maxCursorBytes {
			older = q.with("before", next, "live", "")
		} else {
			left += " Choose fewer partitions to continue."
		}
	}
	return el("div.pager", el("span", "Showing ", len(result.Records), ", newest first. Records read: ", number(result.Scanned), " (", size(result.Bytes), "). ", left),
		button(choose(q.Has("before"), q.with("before", ""), ""), "Newest"), button(older, choose(result.Stopped, "Continue", "Older")))
}
