package client

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

// ErrStalled means that a request was pending and no byte arrived for Config.StallTimeout.
var ErrStalled = errors.New("no data received")

// progressReader records when bytes last arrived.
type progressReader struct {
	r      io.Reader
	opened time.Time
	last   atomic.Int64 // nanoseconds after opened
}

func (p *progressReader) Read(b []byte) (int, error) {
	n, err := p.r.Read(b)
	if n > 0 {
		p.last.Store(int64(time.Since(p.opened)))
	}
	return n, err
}

func (p *progressReader) idle() time.Duration {
	return time.Since(p.opened) - time.Duration(p.last.Load())
}

// watchProgress fails the connection if it stalls before stop is called.
func (c *Conn) watchProgress() (stop func()) {
	var mu sync.Mutex
	var timer *time.Timer // nil once stopped
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(c.cfg.StallTimeout, func() {
		mu.Lock()
		defer mu.Unlock()
		switch left := c.cfg.StallTimeout - c.progress.idle(); {
		case timer == nil:
		case left > 0:
			timer.Reset(left)
		default:
			c.fail(fmt.Errorf("%w for %v", ErrStalled, c.cfg.StallTimeout))
		}
	})
	return func() {
		mu.Lock()
		defer mu.Unlock()
		timer.Stop()
		timer = nil
	}
}
