package telemetry

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/prometheus/common/expfmt"
	"github.com/rs/zerolog"
)

// The paths of the health checks.
const (
	LivePath  = "/livez"
	ReadyPath = "/readyz"
)

// Limits of the listener. A slower client is disconnected.
const (
	readTimeout  = 10 * time.Second
	writeTimeout = 30 * time.Second
	// maxScrapes limits concurrent scrapes, but not health checks. A larger node has no more scrapers.
	maxScrapes = 4
)

// LogErrors sends the errors of connections, such as failed TLS handshakes, to a logger.
// Call it before Serve.
func (m *Metrics) LogErrors(to zerolog.Logger) { m.errorLog = log.New(errorWriter{to}, "", 0) }

type errorWriter struct{ log zerolog.Logger }

func (w errorWriter) Write(line []byte) (int, error) {
	// A TCP probe of a TLS listener ends with EOF.
	if text := strings.TrimSpace(string(line)); !strings.HasSuffix(text, ": EOF") {
		w.log.Warn().Str("error", text).Msg("a connection to the metrics listener failed")
	}
	return len(line), nil
}

// Readiness sets the check behind ReadyPath, which returns why the node is not ready, or
// nil. Without a check the node is always ready. Call it before Serve.
func (m *Metrics) Readiness(check func() error) { m.ready = check }

// Serve serves /metrics, LivePath, ReadyPath and ProfilesPath until ctx ends, and closes ln.
func (m *Metrics) Serve(ctx context.Context, ln net.Listener) error {
	srv := &http.Server{
		Handler: m.routes(), ReadTimeout: readTimeout, WriteTimeout: writeTimeout, MaxHeaderBytes: 64 << 10,
		ConnState: new(connections).track, ConnContext: withClientAuth, ErrorLog: m.errorLog,
	}
	closed := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(closed)
		_ = srv.Close() // a scrape is not worth waiting for
	})
	err := srv.Serve(ln)
	if !stop() {
		<-closed
	}
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

func (m *Metrics) routes() http.Handler {
	mux := http.NewServeMux()
	scrapes := make(chan struct{}, maxScrapes) // a semaphore
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		if lacksCertificate(r) {
			http.Error(w, "the metrics need a client certificate", http.StatusForbidden)
			return
		}
		select {
		case scrapes <- struct{}{}:
			defer func() { <-scrapes }()
			m.scrape(w, r)
		default:
			http.Error(w, fmt.Sprintf("%d scrapes are already running; try again later", maxScrapes), http.StatusServiceUnavailable)
		}
	})
	mux.HandleFunc("GET "+LivePath, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "live") })
	mux.HandleFunc("GET "+ReadyPath, func(w http.ResponseWriter, _ *http.Request) {
		if err := m.ready(); err != nil {
			http.Error(w, "not ready: "+err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ready")
	})
	mux.HandleFunc("GET "+ProfilesPath, m.serveProfile)
	mux.HandleFunc("GET /", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "not found; the paths are /metrics, "+LivePath+" and "+ReadyPath, http.StatusNotFound)
	})
	return mux
}

func (m *Metrics) scrape(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
	var out io.Writer = w
	if acceptsGzip(r) {
		w.Header().Set("Content-Encoding", "gzip")
		compressed, _ := gzip.NewWriterLevel(w, gzip.BestSpeed) // the level is valid
		defer compressed.Close()
		out = compressed
	}
	_ = m.write(out) // it fails only if the client is gone
}

func acceptsGzip(r *http.Request) bool {
	for coding := range strings.SplitSeq(r.Header.Get("Accept-Encoding"), ",") {
		name, weight, weighted := strings.Cut(strings.ReplaceAll(coding, " ", ""), ";q=")
		if name == "gzip" {
			return !weighted || strings.Trim(weight, "0.") != ""
		}
	}
	return false
}

// write writes all metrics in the text format.
func (m *Metrics) write(w io.Writer) error {
	e := m.collect()
	// A collector that fails costs its own metrics, not the scrape.
	gathered, _ := m.registry.Gather()
	for _, family := range gathered {
		if _, err := expfmt.MetricFamilyToText(w, family); err != nil {
			return err
		}
	}
	return e.writeTo(w)
}
