package server

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/klamm/klamm/internal/base/heaptest"
)

func TestStalledReadersHoldLittleMemory(t *testing.T) {
	const readers, perConnection = 200, 64 << 10
	file, _ := segment(t, 1<<20)
	for _, regionBytes := range []int{500, 70_000, 1 << 20} {
		t.Run(fmt.Sprint(regionBytes), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				parts := func() (all []Part) {
					for range min(4<<20/regionBytes, 200) {
						all = append(all, Part{Region: &region{file: file, size: regionBytes}})
					}
					return all
				}
				ln, memory := newPipeListener(), NewMemory(16<<20)
				_, stop := serveOn(t, Config{Memory: memory}, ln, produce(func(context.Context, *Request) Answer { return Answer{Parts: parts()} }))
				before := heaptest.Live()
				for range readers {
					ln.connect(t).send(1, produceRequest())
				}
				synctest.Wait()
				if held := heaptest.Live() - before; held > readers*perConnection+memory.copying.size {
					t.Errorf("each reader holds %d KiB", held/readers>>10)
				}
				stop()
				if used := memory.copying.used.Load(); used != 0 {
					t.Errorf("%d bytes stay leased", used)
				}
			})
		})
	}
}
