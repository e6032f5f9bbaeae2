package storage

import (
	"bytes"
	"context"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/checkpoint"
)

func TestLongRecoveryReportsItsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, _ := unsyncedStore(t, 3)
		mem, cfg := mem.Kill(), storeConfig()
		dirs := openDirs(t, mem, "/a")
		cfg.RecoveryThreads = 1
		cfg.IsStray = func(protocol.TopicPartition, protocol.UUID) bool {
			time.Sleep(progressInterval * 3 / 4)
			return false
		}
		var out bytes.Buffer
		_, err := OpenStore(t.Context(), mem, dirs, cfg, zerolog.New(zerolog.SyncWriter(&out)))
		check(t, err)
		if !strings.Contains(out.String(), `"remaining_logs":2`) || !strings.Contains(out.String(), `"remaining_logs":1`) {
			t.Errorf("the log is:\n%s", &out)
		}
		if logs, scanned := dirs[0].OpenProgress(); logs != 0 || scanned < int64(6*len(record(t, "a"))) {
			t.Errorf("%d logs remain after %d bytes", logs, scanned)
		}
	})
}

func TestInterruptedRecoveryKeepsItsProgress(t *testing.T) {
	for _, end := range []string{"crash", "cancel", "lost checkpoint"} {
		synctest.Test(t, func(t *testing.T) {
			mem, s := unsyncedStore(t, 1)
			d, path := s.dirs[0], "/a/"+checkpoint.RecoveryPointFile
			want := map[protocol.TopicPartition]int64{tp("unopened", 0): 7}
			check(t, d.saveLocked(checkpoint.RecoveryPointFile, &d.recoveryPoints, maps.Clone(want)))
			d.found.recoveryPointsLost = end == "lost checkpoint"
			if !d.found.recoveryPointsLost {
				want[tp("x", 0)] = 2
			}
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			defer s.trackProgress(ctx)()
			l, _ := s.Get(tp("x", 0))
			check(t, l.Flush(2))
			if end == "cancel" {
				cancel()
			} else {
				time.Sleep(progressInterval)
			}
			synctest.Wait()
			got, err := readOffsetCheckpoint(mem.Crash(nil), path)
			if err != nil || !maps.Equal(got, want) {
				t.Errorf("%s: the recovery points are %v, want %v; error %v", end, got, want, err)
			}
		})
	}
}
