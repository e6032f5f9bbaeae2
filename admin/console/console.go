package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"embed"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/metadata/inspect"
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
	lags    lagHistory
	rates   atomic.Pointer[rates]
	// hasMirrors puts their page into the menu.
	hasMirrors atomic.Bool

	token     string // in every form, and unknown to other sites
	proposals proposals

	following chan struct{} // size 1: held while follower is in use
	follower  *inspect.Follower
}

// New returns a console. It does not connect.
func New(cfg Config) *Console {
	cfg.MetadataLog = cmp.Or(cfg.MetadataLog, cfg.Cluster)
	cfg.SampleInterval = cmp.Or(cfg.SampleInterval, DefaultSampleInterval)
	c := &Console{
		cfg: cfg, slots: make(chan struct{}, maxRequests), readers: make(chan struct{}, maxReaders), token: rand.Text(),
		following: make(chan struct{}, 1), follower: inspect.NewFollower(maxTimelineBytes),
	}
	c.rates.Store(&rates{})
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
		c.sampleLag(ctx)
		return server.Close() // browsers keep connections open that Shutdown would wait for
	})
	running.Go(func() error {
		c.sampleRates(ctx)
		return nil
	})
	return running.Wait()
}

func (c *Console) handler() http.Handler {
	mux := http.NewServeMux()
	for pattern, p := range map[string]page{
		"/{$}":          {"Overview", c.overview},
		"/topics":       {"Topics", c.topics},
		"/topic":        {"Topics", c.topic},
		"/records":      {"Topics", c.inTurn(c.records)},
		"/search":       {"Topics", c.inTurn(c.search)},
		"/record":       {"Topics", c.inTurn(c.record)},
		"/download":     {"Topics", c.inTurn(c.download)},
		"/brokers":      {"Brokers", c.brokers},
		"/broker":       {"Brokers", c.broker},
		"/acls":         {"ACLs", c.acls},
		"/users":        {"Users", c.users},
		"/quotas":       {"Quotas", c.quotas},
		"/transactions": {"Transactions", c.transactions},
		"/backup":       {"Backup", c.backup},
		"/mirrors":      {"Mirrors", c.mirrors},
		"/groups":       {"Groups", c.groups},
		"/group":        {"Groups", c.groupDetails},
		"/timeline":     {"Timeline", c.timeline},
		"/state":        {"Timeline", c.state},
		"/diff":         {"Timeline", c.diff},
		"/explain":      {"Timeline", c.explain},
		"/manual":       {"Manual", showManual},
		"/":             {build: notFound},
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { c.render(w, r, p) })
	}
	mux.Handle("/static/{file}", http.FileServerFS(assets))
	forms := map[string]http.Handler{"/confirm": c.serveForm("", c.showProposal, c.confirm)}
	for path, a := range map[string]action{
		"/new-topic": {"Topics", newTopicForm, c.proposeTopic},
		"/send":      {"Topics", c.recordForm, c.proposeRecord},
		"/reset":     {"Groups", c.resetForm, c.proposeReset},
	} {
		forms[path] = c.serveAction(path, a)
	}
	for path, form := range forms {
		mux.Handle(path, form)
	}
	return c.guard(mux, func(path string) bool { return c.cfg.AllowChanges && forms[path] != nil })
}

// inTurn makes a page wait until it may read records. Its content holds only what it shows of them.
func (c *Console) inTurn(build func(context.Context, query) (g.Node, error)) func(context.Context, query) (g.Node, error) {
	return func(ctx context.Context, q query) (g.Node, error) {
		select {
		case c.readers <- struct{}{}:
			defer func() { <-c.readers }()
			return build(ctx, q)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

const contentSecurityPolicy = "default-src 'none'; style-src 'self'; img-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// guard sets the security headers, and refuses all but the reads and forms that are addressed to the console.
func (c *Console) guard(next http.Handler, takesForm func(path string) bool) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", contentSecurityPolicy)
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("X-Frame-Options", "DENY")
		h.Set("Referrer-Policy", "same-origin") // with no-referrer, the console's own forms would have the origin null
		h.Set("Cache-Control", "no-store")
		switch host := hostOf(r.Host); {
		case !c.knowsHost(host):
			http.Error(w, fmt.Sprintf("The console does not serve the host name %q. Use its IP address, or start it with --allow-host.", host), http.StatusMisdirectedRequest)
		case r.Method == http.MethodPost && takesForm(r.URL.Path):
			next.ServeHTTP(w, r)
		case r.Method != http.MethodGet && r.Method != http.MethodHead:
			h.Set("Allow", "GET, HEAD")
			http.Error(w, choose(c.cfg.AllowChanges, "This page is read-only.", "The console is read-only."), http.StatusMethodNotAllowed)
		default:
			next.ServeHTTP(w, r)
		}
	})
}

func hostOf(hostPort string) string {
	if host, _, err := net.SplitHostPort(hostPort); err == nil {
		return host
	}
	return strings.Trim(hostPort, "[]")
}

// knowsHost accepts every IP address, because only a name can be rebound.
func (c *Console) knowsHost(host string) bool {
	is := func(name string) bool { return strings.EqualFold(name, host) }
	_, err := netip.ParseAddr(host)
	return err == nil || is("localhost") || host != "" && slices.ContainsFunc(c.cfg.Hosts, is)
}
