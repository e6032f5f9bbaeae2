package main

import (
	"context"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/integration/internal/miniotest"
	"github.com/klamm/klamm/internal/base/wait"
)

const (
	minioAddress  = "127.0.0.1:21510"
	bucketPrefix  = "compare"
	bucketLatency = 50 * time.Millisecond
	bucketRate    = 80 << 20 // bytes per second of one response
	// uploadBytes separates the PUTs of records from those of manifests and recovery points.
	uploadBytes = 256 << 10
)

// slowBucket is a MinIO behind a proxy that makes it as slow as S3.
type slowBucket struct {
	endpoint                      miniotest.Endpoint
	settings                      []string
	hanging                       atomic.Bool
	preparing                     atomic.Bool // requests have no added latency
	gets, lists, puts, downloaded atomic.Int64
	points                        atomic.Int64 // recovery points among the PUTs
	holding                       atomic.Bool  // uploads of records do not end
	held                          atomic.Int64 // uploads that wait because of that
}

func startSlowBucket(dir, address string, running *servers) (*slowBucket, error) {
	minio, err := miniotest.Launch(context.Background(), address, dir, io.Discard)
	if err != nil {
		return nil, err
	}
	b, proxy := new(slowBucket), httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	proxy.Transport = &http.Transport{MaxIdleConnsPerHost: 256, DisableCompression: true}
	proxy.ErrorLog = log.New(io.Discard, "", 0) // killed nodes abandon requests; running ones get status 502
	proxy.ModifyResponse = func(resp *http.Response) error {
		resp.Body = &pacedBody{ReadCloser: resp.Body, due: time.Now(), total: &b.downloaded}
		return nil
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Query().Has("list-type"):
			b.lists.Add(1)
		case r.Method == http.MethodGet:
			b.gets.Add(1)
		case r.Method == http.MethodPut:
			b.puts.Add(1)
			if strings.Contains(r.URL.Path, "/backup/points/") {
				b.points.Add(1)
			}
		}
		if b.holding.Load() && r.Method == http.MethodPut && r.ContentLength >= uploadBytes {
			b.hold(r)
			return
		}
		for !b.preparing.Load() && wait.Sleep(r.Context(), bucketLatency) && b.hanging.Load() {
		}
		proxy.ServeHTTP(w, r)
	}))
	running.onStop(func() error {
		err := errors.Join(server.Config.Close(), minio.Process.Kill())
		_ = minio.Wait() // it reports the kill
		return err
	})
	b.endpoint = miniotest.Endpoint{Address: server.Listener.Addr().String()}
	b.settings = b.endpoint.Settings(bucketPrefix)
	return b, nil
}

// hold counts an upload until its client gives up.
func (b *slowBucket) hold(r *http.Request) {
	b.held.Add(1)
	defer b.held.Add(-1)
	// The server notices a closed connection only after it has read the body.
	_, _ = io.Copy(io.Discard, r.Body)
	<-r.Context().Done()
}

// counting adds the requests of a run to its figures.
func (b *slowBucket) counting(run runFunc) runFunc {
	take := func() []metric {
		return []metric{
			{"GET", float64(b.gets.Swap(0))}, {"LIST", float64(b.lists.Swap(0))}, {"PUT", float64(b.puts.Swap(0))}, {"downloaded MiB", mib(b.downloaded.Swap(0))},
		}
	}
	return func(tg *target, duration time.Duration) ([]metric, error) {
		take()
		figures, err := run(tg, duration)
		return append(figures, take()...), err
	}
}

type pacedBody struct {
	io.ReadCloser
	due   time.Time
	total *atomic.Int64
}

func (b *pacedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.total.Add(int64(n))
	if b.due = b.due.Add(time.Duration(n) * time.Second / bucketRate); time.Until(b.due) > 2*time.Millisecond {
		time.Sleep(time.Until(b.due))
	}
	return n, err
}
