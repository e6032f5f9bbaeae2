package broker

import (
	"slices"
	"sync"
	"time"

	"github.com/klamm/klamm/internal/wire/problem"
)

// delayWindow keeps the latest samples of a delay. At one for each tick of the monitor, they span 20 s.
type delayWindow struct {
	mu      sync.Mutex // a leaf
	samples [80]time.Duration
	next    int
}

func (w *delayWindow) add(d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.samples[w.next], w.next = d, (w.next+1)%len(w.samples)
}

// tail returns the 90th percentile, so that a single pause does not count.
func (w *delayWindow) tail() time.Duration {
	w.mu.Lock()
	sorted := w.samples
	w.mu.Unlock()
	slices.Sort(sorted[:])
	return sorted[len(sorted)*9/10]
}

// delayedFor returns the time of the ticks that have found any delay.
func (w *delayWindow) delayedFor() (total time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, d := range w.samples {
		if d > 0 {
			total += pingInterval
		}
	}
	return total
}

// Delays returns the recent delays of the broker's disks, of its CPU and of its pings.
func (b *Broker) Delays() problem.Delays {
	m := b.monitor
	delays := problem.Delays{Disk: m.diskDelay.tail(), CPU: m.cpuDelay.tail()}
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.peers) > 0 {
		delays.Peers = make(map[int32]time.Duration)
	}
	for _, p := range m.peers {
		if !p.hasDeclined.Load() {
			delays.Peers[int32(p.peer.ID)] = p.delay()
		}
	}
	return delays
}
