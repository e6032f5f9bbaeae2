package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
)

func (m *manyCores) largeBatches(build *target) ([]metric, error) {
	tg, err := m.startNodes(build, setup{nodes: 1, environment: manyProcessors})
	if err != nil {
		return nil, err
	}
	small, err := runnableThreads(tg, 3500<<10)
	if err != nil {
		return nil, err
	}
	large, err := runnableThreads(tg, 8000<<10)
	return ratioOf("runnable threads", "3,500 KiB", large, small), err
}

// runnableThreads returns the median number of runnable threads while 24 producers send batches
// of a decompressed size. A machine with enough cores would run that many threads at once.
func runnableThreads(tg *target, decompressed int) (_ float64, err error) {
	const producers = 24
	load := produceLoad{acks: 1, connections: producers, inflight: 3, duration: 2 * time.Second, timeout: suiteTimeout}
	if load.topic, _, err = makeTopic(tg, producers, 1, load.timeout); err != nil {
		return 0, err
	}
	lines := logLines(decompressed)
	load.records = len(lines)
	if load.batch, err = compressBatch(appendBatch(nil, lines...)); err != nil {
		return 0, err
	}
	var samples []float64
	var sampler errgroup.Group
	end := time.Now().Add(load.duration)
	sampler.Go(func() error {
		time.Sleep(load.duration / 4) // the producers connect meanwhile
		for ; len(samples) == 0 || time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
			samples = append(samples, float64(tg.pids.runnable()))
		}
		return nil
	})
	_, err = load.run()
	err = errors.Join(err, sampler.Wait())
	return median(samples), err
}

// logLines returns JSON records of so many bytes in all, which zstd compresses to less than a tenth.
func logLines(size int) (lines [][]byte) {
	rng := rand.New(rand.NewPCG(1, 2))
	for size > 0 {
		line := fmt.Appendf(nil, `{"time":%d,"level":"info","service":"checkout","host":"web-%d.eu-central-1.example.com",`+
			`"method":"GET","path":"/api/v2/products/%d","status":200,"duration_ms":%d,`+
			`"agent":"Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36","message":"request completed"}`,
			1_790_000_000_000+len(lines), rng.IntN(20), rng.IntN(1e4), rng.IntN(500))
		size -= recordBody(len(lines), len(line))
		lines = append(lines, line)
	}
	return lines
}

// slowRequestTime is how long a slow producer takes to send 900 KiB, at 0.3 MiB/s.
const slowRequestTime = 3 * time.Second

func (m *manyCores) slowProducers(build *target) ([]metric, error) {
	const producers, requests = 500, 2
	_, t, err := m.startWithTopic(build, setup{nodes: 1}, 2)
	if err != nil {
		return nil, err
	}
	near, err := dial(t.leaders[0], suiteTimeout)
	if err != nil {
		return nil, err
	}
	defer near.Close()
	batch, _ := fullBatch(900<<10, 1<<10)
	var slow errgroup.Group
	for i := range producers {
		slow.Go(func() error {
			time.Sleep(slowRequestTime * time.Duration(i) / producers) // real producers are not in step
			return produceSlowly(t, batch, requests)
		})
	}
	var waits histogram
	for end := time.Now().Add(requests * slowRequestTime); err == nil && time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		began := time.Now()
		_, err = near.produce(t.name, 0, batch, 1)
		waits.add(time.Since(began))
	}
	return []metric{{"median wait ms", ms(waits.at(0.5))}, {"longest wait ms", ms(waits.max)}}, errors.Join(err, slow.Wait())
}

// produceSlowly sends a batch to partition 1 so many times.
func produceSlowly(t *topic, batch []byte, requests int) error {
	c, err := dial(t.leaders[1], suiteTimeout)
	if err != nil {
		return err
	}
	defer c.Close()
	c.Conn = slowWriter{c.Conn}
	for i := 0; i < requests && err == nil; i++ {
		_, err = c.produce(t.name, 1, batch, 1)
	}
	return err
}

// slowWriter spreads each write over slowRequestTime.
type slowWriter struct{ net.Conn }

func (w slowWriter) Write(p []byte) (written int, _ error) {
	const parts = 15
	due := time.Now()
	for part := range slices.Chunk(p, len(p)/parts+1) {
		n, err := w.Conn.Write(part)
		written += n
		if err != nil {
			return written, err
		}
		due = due.Add(slowRequestTime / (parts - 1))
		if written < len(p) {
			time.Sleep(time.Until(due))
		}
	}
	return written, nil
}
