// Package audit writes the audit log: one JSON object a line for each login, denial and change.
//
// All methods of a nil *Log do nothing. A line is written before the client gets its response,
// but it is not synced. When the file is full it is rotated. Since anybody can cause logins and
// denials, those are limited in rate, and the next line that is written counts the dropped ones.
//
// docs/reference/authorization.md has the fields. Start reading at Open; changes.go has the requests that
// count as changes, and applications.go limits those that applications may make too.
package audit

import (
	"net/netip"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/time/rate"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

const (
	// The limit on logins, on failed logins and on denials, each.
	eventsPerSecond, eventBurst = 100, 10_000
	// maxText bounds each text that a client chooses.
	maxText = 1024
)

// Config says where the log is written.
type Config struct {
	Path string
	// MaxBytes is the size at which the file is rotated, and Files the number of older files kept.
	MaxBytes int64
	Files    int
	Node     protocol.NodeID
	// Image returns the newest image. Watch needs it for the topics that a request names by ID.
	Image func() *metadata.Image
	// Tasks, if set, gets the failures to write an event.
	Tasks *failure.Board
}

// Log is an open audit log. It is safe for concurrent use.
type Log struct {
	file  *file
	out   zerolog.Logger
	image func() *metadata.Image

	logins, failures, denials limit
	principals                *limits[string]
	repeats                   *limits[repeatedRequest]
	// dropped counts the events that have exceeded a limit, except for routine repeats.
	dropped atomic.Int64
}

// Open opens or creates the log. Failures to write to it are reported to log.
func Open(cfg Config, log zerolog.Logger) (*Log, error) {
	f := &file{cfg: cfg, log: log}
	if err := f.open(); err != nil {
		return nil, err
	}
	l := &Log{file: f, out: zerolog.New(f).With().Int32("node", int32(cfg.Node)).Logger(), image: cfg.Image}
	l.principals = newLimits[string](principalBytesPerSecond, principalBurstBytes)
	l.repeats = newLimits[repeatedRequest](rate.Every(repeatInterval), repeatBurst)
	for _, limit := range []*limit{&l.logins, &l.failures, &l.denials} {
		limit.rate = rate.NewLimiter(eventsPerSecond, eventBurst)
	}
	return l, nil
}

// Close closes the file.
func (l *Log) Close() error {
	if l == nil {
		return nil
	}
	return l.file.close()
}

// Lost returns the number of events that were dropped or could not be written.
func (l *Log) Lost() int64 {
	if l == nil {
		return 0
	}
	return l.file.failures.Load() + l.dropped.Load()
}

// event starts a line. It has no level, so the node's log level does not apply.
func (l *Log) event(kind string) *zerolog.Event {
	return l.out.Log().Str("time", time.Now().UTC().Format("2006-01-02T15:04:05.000Z")).Str("event", kind)
}

// limit drops the events beyond a rate.
type limit struct {
	rate    *rate.Limiter
	dropped atomic.Int64 // since the last event that was written
}

// limited is event, or nil if the event is dropped.
func (l *Log) limited(limit *limit, cost int, kind string) *zerolog.Event {
	if !limit.rate.AllowN(time.Now(), cost) {
		limit.dropped.Add(1)
		l.dropped.Add(1)
		return nil
	}
	e := l.event(kind)
	if n := limit.dropped.Swap(0); n > 0 {
		e.Int64("suppressed", n)
	}
	return e
}

// Login records an authentication. It fits server.Config.OnLogin.
func (l *Log) Login(c *server.Conn, mechanism, user string, err error) {
	if l == nil {
		return
	}
	var e *zerolog.Event
	if err == nil {
		e = l.limited(&l.logins, 1, "login").Str("principal", shorten(c.Principal)).Bool("token", c.TokenAuthenticated)
	} else {
		e = l.limited(&l.failures, 1, "login_failed").Str("user", shorten(user)).Str("error", shorten(err.Error()))
	}
	e.Stringer("address", c.Address()).Str("listener", c.Listener).Str("mechanism", shorten(mechanism)).Send()
}

// Denial is an operation that the authorizer has denied.
type Denial struct {
	Principal     string
	Address       netip.Addr
	ClientID, API string
	Operation     kmsg.ACLOperation
	ResourceType  kmsg.ACLResourceType
	Resource      string
	Rule          auth.Decision
}

// MarshalZerologObject adds the fields of the denial to a line.
func (d Denial) MarshalZerologObject(e *zerolog.Event) {
	e.Str("principal", shorten(d.Principal)).Stringer("address", d.Address).Str("client_id", shorten(d.ClientID)).Str("api", d.API).
		Stringer("operation", d.Operation).Stringer("resource_type", d.ResourceType).Str("resource", shorten(d.Resource)).
		Str("rule", shorten(d.Rule.String()))
}

// Denial records a denial.
func (l *Log) Denial(d Denial) {
	if l != nil {
		l.limited(&l.denials, 1, "denial").EmbedObject(d).Send()
	}
}

func shorten(text string) string { return strings.ToValidUTF8(text[:min(len(text), maxText)], "") }
