package storage

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/storage/vfs"
)

func TestScrubIsPacedAndResumesAfterRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := fullReplica(t)
		r.cfg.Now, r.cfg.ScrubInterval, r.cfg.ScrubBytesPerSecond = time.Now, time.Hour, scrubOpenCost
		const segmentBytes, oneSegment = 10 * replicaBatchBytes, 1500 * time.Millisecond
		for i, run := range []struct {
			lasts     time.Duration
			bytes     int64
			completed bool
		}{
			{oneSegment, segmentBytes, false},
			{oneSegment, segmentBytes, false},
			{oneSegment, segmentBytes, true},
			{59 * time.Minute, 0, true},
			{2 * time.Minute, 3 * segmentBytes, true},
		} {
			r.open(r.mem.Kill())
			ctx, cancel := context.WithTimeout(t.Context(), run.lasts)
			r.store.runScrub(ctx, r.owner)
			cancel()
			if read, at := r.owner.ScrubStats(); read != run.bytes || (at.Unix() > 0) != run.completed || r.store.OpenFiles() > 0 {
				t.Errorf("run %d: read %d bytes, completed at %v, left %d files open", i, read, at, r.store.OpenFiles())
			}
		}
	})
}

func TestScrubWarnsOfALongPass(t *testing.T) {
	r := fullReplica(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for rate, warns := range map[int64]bool{1: true, 1000: false} {
		var out bytes.Buffer
		r.store.log = zerolog.New(&out)
		r.store.cfg.ScrubInterval, r.store.cfg.ScrubBytesPerSecond = time.Hour, rate
		r.store.runScrub(ctx, r.owner)
		want := 3 * (10*replicaBatchBytes + scrubOpenCost) / rate
		if got := r.owner.ScrubPassSeconds(); got != want || (out.Len() > 0) != warns {
			t.Errorf("at %d bytes a second, a pass takes %d s, want %d; the log is %q", rate, got, want, &out)
		}
	}
}

func TestScrubRebuildsIndexes(t *testing.T) {
	r := fullReplica(t)
	path := r.file(10, segment.IndexSuffix)
	want := readFile(t, r.mem, path)
	change(t, r.mem, path, func(p []byte) []byte { p[7] ^= 1; return p })
	if r.scrub(); !bytes.Equal(readFile(t, r.mem, path), want) {
		t.Error("the index is still wrong")
	}
}

func TestDirectoryStaysFullUntilTwiceTheReserveIsFree(t *testing.T) {
	r := emptyReplica(t)
	r.mem.SetVolume(100_000)
	for _, step := range []struct {
		used int
		full bool
	}{{92_000, false}, {96_000, true}, {92_000, true}, {88_000, false}} {
		check(t, writeFile(r.mem, "/filler", make([]byte, step.used)))
		if check(t, r.owner.look()); r.owner.Full() != step.full {
			t.Errorf("with %d bytes used, full is %t", step.used, r.owner.Full())
		}
	}
}

func TestScrubReadsAGrowingSegmentThroughThePageCache(t *testing.T) {
	l := openTest(t, vfs.NewMem(), "/t-0", LogOptions{Config: DefaultLogConfig()})
	appendTest(t, l, record(t, "value"), 0)
	in, err := l.openInspection(0)
	check(t, err)
	defer in.file.Release()
	r := &sparingReader{direct: strings.NewReader("direct"), cached: strings.NewReader("cached"), in: in, size: in.scan.End}
	for _, want := range []string{"direct", "cached", "direct"} {
		if want == "cached" {
			appendTest(t, l, record(t, "value"), 0)
		}
		got := make([]byte, len(want))
		if _, err := r.ReadAt(got, 0); err != nil || string(got) != want {
			t.Errorf("read %q, %v, want %q", got, err, want)
		}
	}
}
