package backup

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

const (
	// attempts is how many rounds may have a flaw before a point is taken that is not atomic.
	attempts     = 3
	attemptPause = 200 * time.Millisecond
	// firstRetry follows a point that has failed or is not atomic. It doubles up to the interval.
	firstRetry = 500 * time.Millisecond
	// controllerTimeout limits a request to the controller.
	controllerTimeout = 10 * time.Second
	// registrationTime is for how long a refused activation is not reported. The controllers of a new cluster may
	// register their features after the first broker has started.
	registrationTime = 3 * time.Second
	// maxClockLead is how far in the future a point's time may be before that is reported.
	maxClockLead = time.Minute
)

var (
	errNotCoordinator      = errors.New("another broker takes the recovery points now")
	errControllersStarting = errors.New("not all controllers have registered yet")
)

// runRounds takes the points while this broker is the coordinator.
func (s *Service) runRounds(ctx context.Context) {
	defer s.closeLinks()
	var last time.Time
	backoff := wait.NewBackoff(firstRetry, uploadWindow) // its last pause is 0 after an atomic point
	for informed := false; ctx.Err() == nil; {
		s.mu.Lock()
		settings := s.settings
		s.mu.Unlock()
		pause := time.Second
		switch due := last.Add(pauseAfter(backoff.Last(), settings.Interval)); {
		case settings.Interval == 0:
			wait.Receive(ctx, s.changed)
			continue
		case s.cfg.Tier.Sweeper() != s.cfg.Node:
			if !informed {
				_, _, err := s.refresh(ctx) // the age of the newest point shows an error
				informed = err == nil || errors.Is(err, remote.ErrTooLarge)
			}
		case time.Now().Before(due):
			pause = time.Until(due)
		default:
			last = time.Now()
			atomic, err := s.take(ctx, settings)
			s.noteResult(ctx, &s.status.Failure, err, "cannot take a recovery point; retrying")
			if atomic {
				backoff.Reset()
			} else {
				backoff.Next()
			}
			continue
		}
		wait.ReceiveWithin(ctx, s.changed, pause)
	}
}

func pauseAfter(backoff, interval time.Duration) time.Duration {
	if backoff == 0 {
		return interval
	}
	return min(backoff, interval)
}

func (s *Service) closeLinks() {
	for _, link := range s.links {
		link.Close()
	}
}

// attempt is one round, as the coordinator sees it.
type attempt struct {
	s *Service
	request
	previous *point.Point
	members  []*member
	// image is from after the release.
	image *metadata.Image
}

// member is a broker in a round. After an error it gets no further step.
type member struct {
	link              *peer.Link
	err               error
	released, written response
	// behind is by how much the broker's clock is behind the coordinator's at least, if it has told its time.
	behind *time.Duration
	// roundTripMs is that of stepPrepare.
	roundTripMs int64
}

// take writes the next point.
func (s *Service) take(ctx context.Context, settings Settings) (atomic bool, _ error) {
	if err := s.maybeActivateStore(ctx); err != nil {
		return false, err
	}
	var a *attempt
	var b point.Backup
	for i := 1; ; i++ {
		// The time precedes the listing, so a point that is written late cannot become the newest.
		now, lastRoundMs := s.now().UnixMilli(), s.lastRoundMs
		a = &attempt{s: s}
		var err error
		if b, a.previous, err = s.refresh(ctx); err != nil {
			return false, err
		}
		if err := s.checkWriter(ctx, a.previous); err != nil {
			return false, err
		}
		s.lastRoundMs = max(now, s.lastRoundMs+1, a.previous.ID.TimeMs+1)
		if err = a.cut(ctx, settings); errors.Is(err, errClockCorrected) {
			s.lastRoundMs = lastRoundMs // no object has the wrong time
			if i < attempts {
				continue
			}
		}
		if err != nil {
			return false, err
		}
		if i == attempts || a.assemble().ID.Atomic || !wait.Sleep(ctx, attemptPause) {
			break
		}
	}
	a.send(ctx, request{Step: stepWrite})
	p := a.assemble()
	p.Writer = s.writerIn(a.image)
	if err := s.complete(ctx, b, a, p); err != nil {
		return false, err
	}
	s.notePoint(b, a.previous, p)
	a.send(ctx, request{Step: stepCommit, Point: p.ID})
	if p.ID.Time().Sub(s.now()) > maxClockLead {
		return p.ID.Atomic, fmt.Errorf("recovery points get a wrong time, because the bucket has one of %s; correct the brokers' clocks; the points stay usable, and this ends at that time", p.ID.Time().Format(time.RFC3339))
	}
	return p.ID.Atomic, nil
}

func (s *Service) maybeActivateStore(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	if _, active := s.cfg.Broker.Image().RemoteStore(); active {
		return nil
	}
	err := s.cfg.ActivateStore(ctx)
	if errors.Is(err, protocol.ErrInvalidUpdateVersion) {
		if s.firstRefusal.IsZero() {
			s.firstRefusal = time.Now()
		}
		if time.Since(s.firstRefusal) < registrationTime {
			return errControllersStarting
		}
	}
	if err != nil {
		return err
	}
	return s.cfg.Tier.AwaitBucket(ctx)
}

// cut runs the steps up to the release, and then learns which brokers were the leaders.
func (a *attempt) cut(ctx context.Context, settings Settings) error {
	s, img := a.s, a.s.cfg.Broker.Image()
	s.mu.Lock()
	a.request = request{
		Step: stepPrepare, TimeMs: s.lastRoundMs, Point: a.previous.ID, IntervalMs: settings.Interval.Milliseconds(), Excluded: make(map[string]bool), Lost: s.lost,
		Thinned: s.cfg.Schedule.Thins(),
	}
	s.mu.Unlock()
	for t := range img.Topics() {
		if settings.Exclude != nil && !protocol.IsInternalTopic(t.Name) && settings.Exclude.MatchString(t.Name) {
			a.Excluded[t.ID.String()] = true
		}
	}
	for broker := range img.Brokers() {
		if s.links[broker.ID] == nil {
			s.links[broker.ID] = &peer.Link{Broker: broker.ID, Dial: s.cfg.Dial}
		}
		if !broker.Fenced {
			a.members = append(a.members, &member{link: s.links[broker.ID]})
		}
	}
	a.send(ctx, a.request)
	if a.correctClock() {
		return errClockCorrected
	}
	var roundTripMs int64
	for _, m := range a.members {
		roundTripMs = max(roundTripMs, m.roundTripMs)
	}
	a.send(ctx, request{Step: stepHold, RoundTripMs: uint32(roundTripMs)})
	for _, next := range []step{stepOffsets, stepRecords, stepRelease} {
		a.send(ctx, request{Step: next})
	}
	ctx, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	if err := s.cfg.Broker.CatchUp(ctx); err != nil {
		return err
	}
	a.image = s.cfg.Broker.Image()
	if s.cfg.Tier.Sweeper() != s.cfg.Node {
		return errNotCoordinator
	}
	return nil
}

// send returns when all members have run a step or failed.
func (a *attempt) send(ctx context.Context, req request) {
	req.Coordinator, req.TimeMs = a.s.cfg.Node, a.TimeMs
	var running sync.WaitGroup
	for _, m := range a.members {
		running.Go(func() {
			out, sent := response{Running: true}, a.s.cfg.Now()
			for m.err == nil && out.Running {
				if out, m.err = a.s.send(ctx, m.link, req); m.err == nil {
					m.err = ctx.Err()
				}
			}
			switch {
			case m.err != nil:
			case req.Step == stepPrepare:
				received := a.s.cfg.Now()
				m.roundTripMs = received.Sub(sent).Milliseconds() - out.TookMs
				if out.NowMs != 0 {
					m.behind = new(lead(sent, received, time.UnixMilli(out.NowMs)))
				}
			case req.Step == stepRelease:
				m.released = out
			case req.Step == stepWrite:
				m.written = out
			}
		})
	}
	running.Wait()
}

func (s *Service) notePoint(b point.Backup, previous, p *point.Point) {
	s.learn(b, p)
	wait.Signal(s.collectionDue)
	wait.Signal(s.auditDue)
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.ID.Atomic {
		s.status.AtomicPoints++
		if !previous.ID.Atomic {
			s.log.Info().Str("path", b.Key(p.ID)).Msg("the backup has an atomic recovery point")
		}
		return
	}
	s.status.PartialPoints++
	if len(previous.Flaws) == 0 {
		s.log.Warn().Str("path", b.Key(p.ID)).Str("reason", p.Flaws[0].Reason).Msg("the recovery point is not atomic")
	}
}
