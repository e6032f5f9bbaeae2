package console

import (
	"cmp"
	"context"
	"embed"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/admin"
)

// DefaultSampleInterval is the default of Config.SampleInterval.
const DefaultSampleInterval = 10 * time.Second

//go:embed static
var assets embed.FS

// maxRequests limits the pages that are being built at once. Further requests wait.
const maxRequests = 8

// maxReaders limits those of them that read records, since each can hold about 50 MiB.
const maxReaders = 2

// Config is what a console is made from.
type Config struct {
	// Cluster is a client of the brokers.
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
	// Bucket, if set, is listed for the recovery points. Brokers report only the newest.
	Bucket *admin.Bucket
	// AllowChanges lets browsers on this machine create topics, send records and reset offsets.
	// For all others, including those behind a proxy, the console stays read-only.
	AllowChanges bool
}

// Console serves the pages.
type Console struct {
	cfg     Config
	slots   chan struct{} // one for each request in progress, up to maxRequests
	readers chan struct{} // one for each of them that reads records, up to maxReaders
	anyone  *viewer
}

// New returns a console. It does not connect.
func New(cfg Config) *Console {
	cfg.SampleInterval = cmp.Or(cfg.SampleInterval, DefaultSampleInterval)
	c := &Console{cfg: cfg, slots: make(chan struct{}, maxRequests), readers: make(chan struct{}, maxReaders)}
	c.anyone = c.newViewer(cfg.Cluster, cfg.MetadataLog)
	return c
}

// Serve serves pages and samples lag and rates until ctx ends. It closes the listener.
func (c *Console) Serve(ctx context.Context, ln net.Listener) error {
	running, ctx := errgroup.WithContext(ctx)
	server := &http.Server{
		Handler: c.handler(), BaseContext: func(net.Listener) context.Context { return ctx },
		ReadHeaderTimeout: 10 * time.Second, IdleTimeout: time.Minute, MaxHeaderBytes: 256 << 10,
	}
	running.Go(func() error {
		if err := server.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
			return fmt.Errorf("serve the console on %s: %w", ln.Addr(), err)
		}
		return nil
	})
	running.Go(func() error {
		c.anyone.sample(ctx)
		return server.Close() // browsers keep connections open that Shutdown would wait for
	})
	return running.Wait()
}

func (c *Console) handler() http.Handler { return c.guard(c.anyone.routes) }
