package storage

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/time/rate"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/internal/cleaner"
	"github.com/klamm/klamm/storage/vfs"
)

const deleteRetention = time.Minute

// keyed is a record as a consumer sees it. A tombstone has the empty value.
type keyed struct {
	offset, timestamp int64
	key, value        string
}

// compactedLog is a compacted log in a store, beside a model of what was committed to it.
type compactedLog struct {
	*Log
	t     *testing.T
	mem   *vfs.Mem
	store *Store
	cfg   LogConfig
	clock time.Time
	epoch protocol.LeaderEpoch
	// mapKeys is the capacity of the offset map.
	mapKeys int64
	// verification decides whether a start may resume, or reads whole segments.
	verification Verification

	committed []keyed
	open      map[int64][]keyed // by producer
	sequences map[int64]int32
}

func newCompactedLog(t *testing.T) *compactedLog {
	c := &compactedLog{
		t: t, mem: vfs.NewMem(), cfg: smallConfig(), clock: testNow, mapKeys: 1000,
		open: map[int64][]keyed{}, sequences: map[int64]int32{},
	}
	c.cfg.SegmentBytes, c.cfg.RetentionMs = 1024, -1
	c.cfg.Compaction = CompactionConfig{Enabled: true, DeleteRetentionMs: deleteRetention.Milliseconds()}
	c.start(formatDirs(t, c.mem, "/a", "/b"))
	return c
}

func (c *compactedLog) start(dirs []*Dir) {
	cfg := DefaultStoreConfig()
	cfg.Now, cfg.LogConfig = func() time.Time { return c.clock }, func(string) LogConfig { return c.cfg }
	cfg.VerifyReads = c.verification
	c.store = openStore(c.t, c.mem, dirs, cfg)
	var err error
	c.Log, err = c.store.Create(tp("t", 0), protocol.UUID{7}, dirs[0])
	check(c.t, err)
}

// restartedOn returns the log that a start finds on a file system.
func (c *compactedLog) restartedOn(mem *vfs.Mem) *compactedLog {
	next := *c
	next.mem = mem
	next.start(openDirs(c.t, mem, "/a", "/b"))
	return &next
}

func (c *compactedLog) configure(change func(*LogConfig)) {
	change(&c.cfg)
	c.SetConfig(c.cfg)
}

// put appends one batch of "key=value" or "key=" for a tombstone.
func (c *compactedLog) put(pairs ...string) { c.putAs(batch.Options{}, pairs...) }

func (c *compactedLog) putInTxn(id int64, pairs ...string) {
	c.putAs(batch.Options{Producer: producerOf(id), Transactional: true}, pairs...)
}

func (c *compactedLog) putAs(opts batch.Options, pairs ...string) {
	c.t.Helper()
	if p := opts.Producer; p != nil {
		p.BaseSequence = c.sequences[p.ID]
		c.sequences[p.ID] += int32(len(pairs))
	}
	builder := batch.NewBuilder(opts)
	var written []keyed
	for i, pair := range pairs {
		key, value, _ := strings.Cut(pair, "=")
		r := batch.Record{Key: []byte(key), Timestamp: c.clock.UnixMilli() - int64(i)}
		if value != "" {
			r.Value = []byte(value)
		}
		builder.Append(r)
		written = append(written, keyed{c.LEO() + int64(i), r.Timestamp, key, value})
	}
	b, err := builder.Build()
	check(c.t, err)
	_, err = c.AppendAsLeader(b, c.epoch, AppendOptions{Verified: true})
	check(c.t, err)
	if opts.Transactional {
		c.open[opts.Producer.ID] = append(c.open[opts.Producer.ID], written...)
	} else {
		c.committed = append(c.committed, written...)
	}
}

func (c *compactedLog) endTxn(id int64, abort bool) {
	_, err := c.AppendAsLeader(marker(c.t, id, 0, 0, abort), c.epoch, AppendOptions{Coordinator: true})
	check(c.t, err)
	if !abort {
		c.committed = append(c.committed, c.open[id]...)
		slices.SortFunc(c.committed, func(a, b keyed) int { return cmp.Compare(a.offset, b.offset) })
	}
	delete(c.open, id)
}

// writeAtRandom appends batches of every kind. Producers 1 to 3 are transactional.
func (c *compactedLog) writeAtRandom(rng *rand.Rand, batches int) {
	for range batches {
		var opts batch.Options
		if id := rng.Int64N(7); id > 0 && id < 5 {
			opts.Producer, opts.Transactional = producerOf(id), id < 4
		}
		if rng.IntN(6) == 0 {
			opts.Codec = batch.Codec(1 + rng.IntN(4))
		}
		pairs := make([]string, 1+rng.IntN(4))
		for i := range pairs {
			if pairs[i] = fmt.Sprint("k", rng.IntN(1+rng.IntN(30)), "="); rng.IntN(4) > 0 {
				pairs[i] += fmt.Sprint(c.LEO(), ".", i)
			}
		}
		c.putAs(opts, pairs...)
		if id := 1 + rng.Int64N(3); c.open[id] != nil {
			c.endTxn(id, rng.IntN(3) == 0)
		}
		if rng.IntN(20) == 0 {
			c.epoch++
		}
	}
}

func (c *compactedLog) resources() cleaner.Resources {
	return cleaner.Resources{MapBytes: 32 * c.mapKeys, LoadFactor: 0.5, Limiter: rate.NewLimiter(rate.Inf, cleanerBurst)}
}

// pass runs one pass if it is due.
func (c *compactedLog) pass(highWatermark int64) (cleaner.Result, bool, error) {
	result, ran, err := c.clean(c.t.Context(), func() int64 { return highWatermark }, c.resources())
	if err == nil {
		err = c.store.checkpointCleaner(c.owner)
	}
	return result, ran, err
}

// cleanDue runs passes while they are due, and returns their number.
func (c *compactedLog) cleanDue() (passes int) {
	c.t.Helper()
	for ; passes < 1000; passes++ {
		_, ran, err := c.pass(c.LEO())
		if check(c.t, err); !ran {
			return passes
		}
	}
	c.t.Fatal("the cleaner never stops")
	return passes
}

func (c *compactedLog) cleanAll() int {
	c.t.Helper()
	check(c.t, c.Roll())
	return c.cleanDue()
}

// wait lets time pass, and then permits removals as the only replica would.
func (c *compactedLog) wait(d time.Duration) {
	c.CompactionState()
	c.clock = c.clock.Add(d)
	if state := c.CompactionState(); state.NeedsPermit {
		c.PermitRemoval(state.FirstDirtyOffset, c.clock)
	}
}

// consumeCommitted reads a log as a read_committed consumer does.
func consumeCommitted(t *testing.T, l *Log) (out []keyed) {
	t.Helper()
	stable := l.LastStableOffset(l.LEO())
	aborted, err := l.AbortedTransactions(l.LogStartOffset(), stable)
	check(t, err)
	slices.SortFunc(aborted, func(a, b AbortedTransaction) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	skipping := map[int64]bool{}
	for _, b := range all(t, l, l.LogStartOffset()) {
		for ; len(aborted) > 0 && aborted[0].FirstOffset <= b.LastOffset(); aborted = aborted[1:] {
			skipping[aborted[0].ProducerID] = true
		}
		check(t, b.Each(func(r batch.Record) error {
			switch offset := b.BaseOffset() + int64(r.OffsetDelta); {
			case b.IsControl() && r.Key[3] == 0:
				delete(skipping, b.ProducerID())
			case !b.IsControl() && !skipping[b.ProducerID()] && offset < stable && offset >= l.LogStartOffset():
				out = append(out, keyed{offset, r.Timestamp, string(r.Key), string(r.Value)})
			}
			return nil
		}))
	}
	return out
}

// lastValues is the model of compaction: the last record of each key, unless it is a tombstone.
func lastValues(records []keyed) []keyed {
	last := map[string]keyed{}
	for _, r := range records {
		if last[r.key] = r; r.value == "" {
			delete(last, r.key)
		}
	}
	return slices.SortedFunc(maps.Values(last), func(a, b keyed) int { return cmp.Compare(a.offset, b.offset) })
}

// verify checks that a consumer sees only committed records and ends up with the model's state.
func (c *compactedLog) verify(when string) {
	c.t.Helper()
	stable := int64(math.MaxInt64)
	for _, records := range c.open {
		stable = min(stable, records[0].offset)
	}
	want := slices.DeleteFunc(slices.Clone(c.committed), func(r keyed) bool { return r.offset >= stable || r.offset < c.LogStartOffset() })
	got := consumeCommitted(c.t, c.Log)
	for _, r := range got {
		if !slices.Contains(want, r) {
			c.t.Fatalf("%s: %v was not committed", when, r)
		}
	}
	if got, want := lastValues(got), lastValues(want); !slices.Equal(got, want) {
		c.t.Fatalf("%s: the state is\n%v, want\n%v", when, got, want)
	}
}

// expect compares the log with a description: "key=value" for a record, "marker", and "-"
// for an empty batch.
func (c *compactedLog) expect(want string) {
	c.t.Helper()
	var words []string
	for _, b := range all(c.t, c.Log, c.LogStartOffset()) {
		switch {
		case b.RecordCount() == 0:
			words = append(words, "-")
		case b.IsControl():
			words = append(words, "marker")
		default:
			check(c.t, b.Each(func(r batch.Record) error {
				words = append(words, fmt.Sprintf("%s=%s", r.Key, r.Value))
				return nil
			}))
		}
	}
	if got := strings.Join(words, " "); got != want {
		c.t.Fatalf("the log is %q, want %q", got, want)
	}
}

func (c *compactedLog) expectNoLeftovers() {
	c.t.Helper()
	for _, name := range fileNames(c.t, c.mem, c.Path()) {
		if slices.Contains([]string{".cleaned", ".swap", ".deleted", ".tmp", ".corrupt"}, filepath.Ext(name)) {
			c.t.Fatalf("%s was left behind", name)
		}
	}
}
