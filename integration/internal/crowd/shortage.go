package crowd

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
)

const (
	// lateAfter is the delay of a goroutine from which the clients' timeouts and intervals are distorted.
	lateAfter = 100 * time.Millisecond
	// maxLateShare is the share of a run that such delays may take. The start of a storm causes a few.
	maxLateShare = 0.1
)

// Shortage detects that the clients of a load lack ports, file descriptors or CPU time. Such a load gets few
// successes from any broker, so its figures are worthless. The zero value is ready for use.
type Shortage struct {
	mu      sync.Mutex
	dialErr error
}

// noteDialError records an error that the clients' own host has caused. A nil Shortage ignores it.
func (s *Shortage) noteDialError(err error) {
	errno, _ := errors.AsType[syscall.Errno](err)
	if s != nil && (errno == syscall.EADDRINUSE || errno == syscall.EADDRNOTAVAIL || errno == syscall.EMFILE || errno == syscall.ENFILE) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.dialErr = err
	}
}

// Watch runs a load whose clients report to s, and returns an error if they ran short.
func (s *Shortage) Watch(load func()) error {
	const interval = 10 * time.Millisecond
	ctx, cancel := context.WithCancel(context.Background())
	var late time.Duration
	var watcher sync.WaitGroup
	began := time.Now()
	watcher.Go(func() {
		for last := began; wait.Sleep(ctx, interval); last = time.Now() {
			if delay := time.Since(last) - interval; delay >= lateAfter {
				late += delay
			}
		}
	})
	load()
	cancel()
	watcher.Wait()
	return s.verdict(late, time.Since(began))
}

// verdict judges a run, during which the clients' goroutines were late for the given time.
func (s *Shortage) verdict(late, run time.Duration) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.dialErr != nil:
		return fmt.Errorf("the clients ran out of ports or file descriptors: %w; widen net.ipv4.ip_local_port_range, or raise the limit of open files", s.dialErr)
	case late.Seconds() > maxLateShare*run.Seconds():
		return fmt.Errorf("the clients lacked CPU time for %v of %v; use an idle machine, or more cores", late.Round(time.Millisecond), run.Round(time.Second))
	}
	return nil
}
