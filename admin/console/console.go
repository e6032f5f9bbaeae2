package console

import (
	"cmp"
	"context"
	"crypto/tls"
	"embed"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"golang.org/x/net/netutil"
	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/admin/console/internal/session"
)

// DefaultSampleInterval is the default of Config.SampleInterval.
const DefaultSampleInterval = 10 * time.Second

//go:embed static
var assets embed.FS

// Config is what a console is made from.
type Config struct {
	// Cluster is a client of the brokers. With Login, neither it nor MetadataLog is used.
	Cluster *admin.Client
	// MetadataLog, if set, reads the metadata log in place of Cluster. Kafka needs a client
	// of the controllers here.
	MetadataLog *admin.Client
	// Name is shown on every page.
	Name string
	// Hosts are the names by which browsers may reach the console, besides localhost and IP
	// addresses.
	Hosts []string
	// SampleInterval is the time between two samples of the groups' lag and the partitions' rates.
	SampleInterval time.Duration
	// Decoder, if set, decodes keys and values. It must be safe for concurrent use.
	Decoder admin.Decoder
	// Encoder, if set, lets users send records with a schema. It needs a Decoder for the same schemas.
	Encoder Encoder
	// Bucket, if set, is listed for the recovery points. Brokers report only the newest.
	Bucket *admin.Bucket
	// AllowChanges lets users create topics, send records and reset offsets. Without Login, only browsers on
	// this machine may. For all others, including those behind a proxy, the console then stays read-only.
	AllowChanges bool
	// Login, if set, runs each request as the user who has logged in.
	Login *Login
	// TLS, if set, makes the console serve HTTPS.
	TLS *tls.Config
	// PathPrefix is the path under which a proxy serves the console, as ParsePathPrefix returns it.
	PathPrefix string
}

// Console serves the pages.
type Console struct {
	cfg        Config
	allTurns   turns
	samplers   chan struct{} // one for each sample in progress, up to maxSamplers
	slowReader chan struct{} // size 1: held while a user whose last read was slow reads records
	followers  *followers

	// A console with a login has sessions, and one without has a single viewer.
	sessions *session.Store[account]
	anyone   *viewer
	// loginServers are the bootstrap brokers, and then those that were running at the last login.
	loginServers atomic.Pointer[[]string]
}

// New returns a console. It does not connect.
func New(cfg Config) *Console {
	cfg.SampleInterval = cmp.Or(cfg.SampleInterval, DefaultSampleInterval)
	b := budgetOf(cfg)
	c := &Console{
		cfg:        cfg,
		allTurns:   newTurns(maxRequests, maxReaders),
		samplers:   make(chan struct{}, maxSamplers),
		slowReader: make(chan struct{}, 1),
		followers:  newFollowers(b.timelines, b.timelineBytes),
	}
	if cfg.Login != nil {
		c.sessions = c.newSessions()
	} else {
		c.anyone = c.newViewer("", cfg.Cluster, cfg.MetadataLog)
	}
	return c
}

// Serve serves pages and samples lag and rates until ctx ends. It closes the listener, and ends all sessions.
func (c *Console) Serve(ctx context.Context, ln net.Listener) error {
	running, ctx := errgroup.WithContext(ctx)
	if c.sessions != nil {
		defer c.sessions.Close()
		ln = netutil.LimitListener(ln, maxConnections)
	} else {
		running.Go(func() error {
			c.anyone.run(ctx)
			return nil
		})
	}
	if c.cfg.TLS != nil {
		ln = tls.NewListener(ln, c.cfg.TLS)
	}
	running.Go(func() error { return serve(ctx, ln, c.handler()) })
	return running.Wait()
}

// ServeHealth serves only a console's /livez and /readyz until ctx ends. It closes the listener.
func ServeHealth(ctx context.Context, ln net.Listener) error {
	return serve(ctx, netutil.LimitListener(ln, maxHealthConnections), withHealthChecks(http.NotFoundHandler()))
}

func serve(ctx context.Context, ln net.Listener, handler http.Handler) error {
	server := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			// A timeout for the whole request would also cancel a slow page. parseForm and beginResponse move these deadlines.
			deadlines := http.NewResponseController(w)
			_ = deadlines.SetWriteDeadline(time.Now().Add(formTimeout + writeTimeout))
			if r.ContentLength != 0 {
				_ = deadlines.SetReadDeadline(time.Now().Add(formTimeout))
			}
			handler.ServeHTTP(w, r)
		}),
		BaseContext:       func(net.Listener) context.Context { return ctx },
		ReadHeaderTimeout: 10 * time.Second,
		IdleTimeout:       time.Minute,
		MaxHeaderBytes:    256 << 10,
	}
	// Browsers keep connections open that Shutdown would wait for.
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	defer server.Close()
	if err := server.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve the console on %s: %w", ln.Addr(), err)
	}
	return nil
}
