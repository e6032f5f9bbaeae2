package role

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/storage"
)

func TestEachScanReportsTheLargeStrayLogsThatExist(t *testing.T) {
	strays := []storage.Stray{
		{Path: "/a/orders-0.1-stray", RecordBytes: 10 << 20},
		{Path: "/a/orders-1.1-stray", RecordBytes: 10 << 20},
		{Path: "/b/orders-2.1-stray", RecordBytes: 10 << 20},
		{Path: "/b/orders-3.1-stray", RecordBytes: 10 << 20, Loss: new(storage.Loss)},
	}
	synctest.Test(t, func(t *testing.T) {
		var isRemoved atomic.Bool
		w := newStrayWatch(4, func() ([]storage.Stray, error) {
			if isRemoved.Load() {
				return nil, nil
			}
			return strays, nil
		})
		go w.run(t.Context())
		w.start()
		synctest.Wait()
		got := w.problems()
		if len(got) != 1 || !strings.HasPrefix(got[0].Message, "broker 4 keeps 20.0 MiB") || !strings.Contains(got[0].Message, "klamm storage log strays /a ") {
			t.Fatalf("got %+v", got)
		}
		isRemoved.Store(true)
		time.Sleep(strayScanInterval)
		synctest.Wait()
		if got := w.problems(); len(got) > 0 {
			t.Errorf("after the removal, got %+v", got)
		}
		isRemoved.Store(false)
		time.Sleep(strayScanInterval)
		synctest.Wait()
		if got := w.problems(); len(got) != 1 {
			t.Errorf("after new strays without a change of the metadata, got %+v", got)
		}
	})
}
