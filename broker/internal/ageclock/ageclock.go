// Package ageclock gives a broker the time against which it may delete records by their age.
//
// A broker with stale metadata may have missed that a retention was raised, and one whose clock is
// ahead takes new records for old ones. So a Clock reads the wall clock, and then asks other nodes for
// their clocks and metadata offsets. It publishes a time only if a majority of the voters has responded,
// and the broker has applied the newest metadata that anyone has. Otherwise the published time stands
// still. If the reading is far ahead of a reference time (reference.go), the Clock publishes the
// reference instead. A pause or a step of the clock at any moment therefore deletes nothing that had
// not expired under a current config.
//
// The question is an ApiVersions request with a tagged field. Kafka and earlier releases skip it, so
// they count as responding voters, but show no clock.
package ageclock

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/wire/nodetime"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

const (
	// MaxLead is how far the wall clock may be ahead of the reference time.
	MaxLead = time.Minute
	// MaxBrokers is how many brokers are asked besides the voters.
	MaxBrokers = 5

	minInterval = 100 * time.Millisecond
	maxInterval = 10 * time.Second
	// retryInterval follows a failed check.
	retryInterval = time.Second
	// timeout limits a request, and then the wait for the metadata.
	timeout = 2 * time.Second
	// briefPause is how long a pause may last while the nodes of a cluster start.
	briefPause = 3 * time.Second
)

// These are the causes of a pause.
var (
	ErrStaleMetadata = errors.New("its metadata may be stale")
	errNoClocks      = errors.New("it cannot compare its clock")
)

// Conn is a connection to another node.
type Conn interface {
	Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error)
	Close() error
}

// Peer is a node to ask: a voter on its controller listener, or a broker.
type Peer struct {
	ID    protocol.NodeID
	Voter bool
}

// Metadata is what the broker has applied.
type Metadata interface {
	Image() *metadata.Image
	WaitApplied(ctx context.Context, offset int64) error
}

// Config configures a Clock.
type Config struct {
	Node protocol.NodeID
	// Interval is how often retention needs a new time. Checks run at least every 10 s.
	Interval time.Duration
	// Now is the wall clock.
	Now      func() time.Time
	Metadata Metadata
	// Voters returns the quorum's voters, which may include this node.
	Voters func() []protocol.NodeID
	Dial   func(ctx context.Context, peer Peer) (Conn, error)
	// FS and Dir are the place of sidefile.ConfirmedTime.
	FS  vfs.FS
	Dir string
}

// Clock holds the last confirmed time. Run must run.
type Clock struct {
	cfg         Config
	log         zerolog.Logger
	confirmedMs atomic.Int64
	paused      atomic.Pointer[pause]
	lead        atomic.Pointer[Lead]

	// Only Run's goroutine uses these.
	links       map[Peer]*link
	anchor      anchor
	savedAt     time.Time // of the last attempt to save the anchor
	pauseLogged bool
}

// pause is a series of failed checks.
type pause struct {
	since time.Time
	cause error // of the last one
}

// New returns a clock that stands at the Unix epoch until its first check.
func New(cfg Config, log zerolog.Logger) *Clock {
	return &Clock{cfg: cfg, log: log, links: map[Peer]*link{}}
}

// Now returns the last confirmed time.
func (c *Clock) Now() time.Time { return time.UnixMilli(c.confirmedMs.Load()) }

// Paused returns why the last check has failed, or nil.
func (c *Clock) Paused() error {
	if p := c.paused.Load(); p != nil {
		return p.cause
	}
	return nil
}

// LastingPause is Paused for a report to the operator, which leaves out a brief pause.
func (c *Clock) LastingPause() error {
	if p := c.paused.Load(); p != nil && time.Since(p.since) >= briefPause {
		return p.cause
	}
	return nil
}

// Ahead returns the lead of the wall clock while the reference time is published in its place, or nil.
func (c *Clock) Ahead() *Lead { return c.lead.Load() }

// Run checks the time periodically until ctx ends.
func (c *Clock) Run(ctx context.Context) error {
	defer c.keepLinks(nil)
	c.loadAnchor()
	defer c.maybeSaveAnchor(0)
	interval := min(max(c.cfg.Interval, minInterval), maxInterval)
	for {
		err := c.check(ctx)
		if ctx.Err() != nil {
			return nil
		}
		c.notePause(err)
		c.maybeSaveAnchor(saveInterval)
		delay := interval
		if err != nil {
			delay = min(delay, retryInterval)
		}
		if !wait.Sleep(ctx, delay) {
			return nil
		}
	}
}

func (c *Clock) notePause(cause error) {
	var next *pause
	if cause != nil {
		next = &pause{time.Now(), cause}
		if earlier := c.paused.Load(); earlier != nil {
			next.since = earlier.since
		}
	}
	c.paused.Store(next)
	// The nodes of a healthy cluster do not all start at once, so a brief pause is not logged.
	lasting := c.LastingPause()
	switch {
	case lasting != nil && !c.pauseLogged:
		c.log.Warn().Str("reason", lasting.Error()).Msg("pausing compaction and the deletion of records by age")
	case lasting == nil && c.pauseLogged:
		c.log.Info().Msg("resuming compaction and the deletion of records by age")
	}
	c.pauseLogged = lasting != nil
}

// check reads the wall clock first, so that all evidence is newer than the reading.
func (c *Clock) check(ctx context.Context) error {
	if err := c.cfg.Metadata.WaitApplied(ctx, 0); err != nil {
		return err
	}
	nowMs, began := c.cfg.Now().UnixMilli(), time.Now()
	voters := c.cfg.Voters()
	responses := c.ask(ctx, c.peers(voters))
	if err := checkVoters(c.cfg.Node, voters, responses); err != nil {
		return err
	}
	if err := c.catchUp(ctx, responses); err != nil {
		return err
	}
	alone := len(responses) == 0 && c.hasOtherBrokers()
	var referenceMs int64
	switch {
	case !alone:
		referenceMs = peersTimeMs(responses, began, nowMs)
		c.anchor = anchor{timeMs: min(nowMs, referenceMs), at: began}
	case c.anchor.isSet():
		referenceMs = c.anchor.timeMsAt(began)
	default:
		return fmt.Errorf("%w: no other node responds; start one, or unregister the brokers that will not return", errNoClocks)
	}
	c.publish(nowMs, referenceMs, alone)
	return nil
}

// publish confirms the reading of the wall clock, or the reference time if the reading is too far ahead.
func (c *Clock) publish(nowMs, referenceMs int64, alone bool) {
	var ahead *Lead
	if lead := time.UnixMilli(nowMs).Sub(time.UnixMilli(referenceMs)); lead > MaxLead {
		ahead, nowMs = &Lead{By: lead.Round(time.Second), Alone: alone}, referenceMs
	}
	c.confirmedMs.Store(nowMs)
	switch was := c.lead.Swap(ahead) != nil; {
	case ahead != nil && !was:
		c.log.Warn().Stringer("reason", ahead).Msg("measuring the age of records by an earlier time than this node's clock")
	case ahead == nil && was:
		c.log.Info().Msg("measuring the age of records by this node's clock again")
	}
}

// peers returns the other voters, and the unfenced brokers that follow this one by ID.
func (c *Clock) peers(voters []protocol.NodeID) (peers []Peer) {
	var brokers []protocol.NodeID
	for b := range c.cfg.Metadata.Image().Brokers() {
		if b.ID != c.cfg.Node && !b.Fenced && !slices.Contains(voters, b.ID) {
			brokers = append(brokers, b.ID)
		}
	}
	slices.Sort(brokers)
	next, _ := slices.BinarySearch(brokers, c.cfg.Node)
	for i := range min(len(brokers), MaxBrokers) {
		peers = append(peers, Peer{ID: brokers[(next+i)%len(brokers)]})
	}
	for _, id := range voters {
		if id != c.cfg.Node {
			peers = append(peers, Peer{ID: id, Voter: true})
		}
	}
	return peers
}

func (c *Clock) hasOtherBrokers() bool {
	for b := range c.cfg.Metadata.Image().Brokers() {
		if b.ID != c.cfg.Node {
			return true
		}
	}
	return false
}

// response is from one peer. reading is nil for Kafka and earlier releases.
type response struct {
	Peer
	reading *nodetime.Reading
	arrived time.Time
}

// ask returns the responses that arrive in time.
func (c *Clock) ask(ctx context.Context, peers []Peer) []response {
	c.keepLinks(peers)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	all, failed := make([]response, len(peers)), make([]bool, len(peers))
	var requests sync.WaitGroup
	for i, peer := range peers {
		if c.links[peer] == nil {
			c.links[peer] = new(link)
		}
		l := c.links[peer]
		requests.Go(func() {
			reading, err := l.ask(ctx, func() (Conn, error) { return c.cfg.Dial(ctx, peer) })
			all[i], failed[i] = response{peer, reading, time.Now()}, err != nil
		})
	}
	requests.Wait()
	var responses []response
	for i, r := range all {
		if !failed[i] {
			responses = append(responses, r)
		}
	}
	return responses
}

// keepLinks closes the connections to all other peers.
func (c *Clock) keepLinks(peers []Peer) {
	maps.DeleteFunc(c.links, func(peer Peer, l *link) bool {
		unused := !slices.Contains(peers, peer)
		if unused {
			l.close()
		}
		return unused
	})
}

// checkVoters requires a majority, because one of its members has every committed change.
func checkVoters(own protocol.NodeID, voters []protocol.NodeID, responses []response) error {
	reached := 0
	for _, id := range voters {
		if id == own || slices.ContainsFunc(responses, func(r response) bool { return r.ID == id }) {
			reached++
		}
	}
	if reached <= len(voters)/2 {
		return fmt.Errorf("%w: it reaches %d of %d voters; check that they are running and reachable from it", ErrStaleMetadata, reached, len(voters))
	}
	return nil
}

// catchUp waits until the broker has applied the newest metadata that a peer has.
func (c *Clock) catchUp(ctx context.Context, responses []response) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for _, r := range responses {
		if r.reading != nil && c.cfg.Metadata.WaitApplied(ctx, r.reading.MetadataOffset) != nil {
			return fmt.Errorf("%w: it has applied offset %d, and node %d has offset %d; check its disks and its connection to the active controller",
				ErrStaleMetadata, c.cfg.Metadata.Image().Offset(), r.ID, r.reading.MetadataOffset)
		}
	}
	return nil
}

// link is the connection to a peer. It opens with the first request, and again after a failure.
type link struct{ conn Conn }

func (l *link) ask(ctx context.Context, dial func() (Conn, error)) (*nodetime.Reading, error) {
	reused := l.conn != nil
	if !reused {
		conn, err := dial()
		if err != nil {
			return nil, err
		}
		l.conn = conn
	}
	resp, err := l.conn.Request(ctx, nodetime.Request())
	if err == nil {
		return nodetime.Of(resp), nil
	}
	l.close()
	if reused && ctx.Err() == nil { // the peer may have restarted
		return l.ask(ctx, dial)
	}
	return nil, err
}

func (l *link) close() {
	if l.conn != nil {
		_ = l.conn.Close() // the connection is discarded anyway
		l.conn = nil
	}
}
