package client

import (
	"errors"
	"fmt"
	"io"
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

// stallWatch has one timer for all requests of a connection. Conn.mu guards it.
type stallWatch struct {
	pending int
	since   time.Time   // when pending rose from 0
	timer   *time.Timer // nil unless it is running
}

// watchProgress fails the connection if it stalls before the matching unwatchProgress.
func (c *Conn) watchProgress() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stall.pending++; c.stall.pending == 1 {
		c.stall.since = time.Now()
	}
	if c.stall.timer == nil {
		c.stall.timer = time.AfterFunc(c.cfg.StallTimeout, c.checkProgress)
	}
}

func (c *Conn) unwatchProgress() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stall.pending--
}

func (c *Conn) checkProgress() {
	c.mu.Lock()
	pending, left := c.stall.pending > 0, c.cfg.StallTimeout-min(c.progress.idle(), time.Since(c.stall.since))
	if pending && left > 0 {
		c.stall.timer.Reset(left)
	} else {
		c.stall.timer = nil
	}
	c.mu.Unlock()
	if pending && left <= 0 {
		c.fail(fmt.Errorf("%w for %v", ErrStalled, c.cfg.StallTimeout))
	}
}
