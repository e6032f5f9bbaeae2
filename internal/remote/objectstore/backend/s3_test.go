package backend

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/storetest"
)

const emptyListing = "<ListBucketResult><Name>bucket</Name></ListBucketResult>"

func configFor(endpoint string) Config {
	return Config{URL: "s3://bucket/p", Endpoint: endpoint, AccessKeyID: "the-id", SecretAccessKey: "the-secret"}
}

type pipeListener chan net.Conn

func (l pipeListener) Addr() net.Addr { return &net.TCPAddr{} }
func (l pipeListener) Close() error   { close(l); return nil }

func (l pipeListener) Accept() (net.Conn, error) {
	if conn, ok := <-l; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

// withServer runs a test in virtual time, with a store that reaches a handler through pipes.
func withServer(t *testing.T, handler http.HandlerFunc, test func(*testing.T, *s3)) {
	withConfig(t, configFor("http://127.0.0.1"), handler, test)
}

// withConfig is withServer for any HTTP endpoint. No request leaves the process.
func withConfig(t *testing.T, c Config, handler http.HandlerFunc, test func(*testing.T, *s3)) {
	synctest.Test(t, func(t *testing.T) {
		listener, server := make(pipeListener), http.Server{Handler: handler}
		go server.Serve(listener)
		s := mustOpen(t, c).(*s3)
		for _, pool := range []http.RoundTripper{s.reads, s.writes} {
			pool.(*http.Transport).Proxy = nil
			pool.(*http.Transport).DialContext = func(context.Context, string, string) (net.Conn, error) {
				near, far := net.Pipe()
				listener <- far
				return near, nil
			}
		}
		test(t, s)
		time.Sleep(time.Hour) // The handlers end.
		server.Close()
	})
}

// assumeProbed puts a store into the state in which its endpoint has worked before.
func assumeProbed(s *s3) {
	p := &probe{done: make(chan struct{})}
	close(p.done)
	s.probe.Store(p)
	s.region.Store(new("us-east-1"))
}

func respond(status int, body string, headers ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		for pair := range slices.Chunk(headers, 2) {
			w.Header().Set(pair[0], pair[1])
		}
		w.WriteHeader(status)
		io.WriteString(w, body)
	}
}

func TestOtherServersAreNotBuckets(t *testing.T) {
	for _, handler := range []http.HandlerFunc{
		respond(200, ""), respond(200, "ok"), respond(200, "<html></html>", "ETag", `W/"1"`), respond(200, "<html></html>", "ETag", `"5f-1a"`),
		respond(404, ""), respond(404, "<html></html>"), respond(403, "no"), respond(302, "", "Location", "/login"),
	} {
		withServer(t, handler, func(t *testing.T, s *s3) {
			storetest.WantUnusable(t, s, config.S3EndpointKey)
			assumeProbed(s)
			storetest.WantUnusable(t, s, config.S3EndpointKey)
		})
	}
}

func TestErrorsHideKeys(t *testing.T) {
	withServer(t, respond(403, "<Error><Code>AccessDenied</Code><Message>the-id\nthe-secret</Message></Error>"), func(t *testing.T, s *s3) {
		storetest.WantUnusable(t, s, `[hidden]\n[hidden]`)
	})
}

func TestSlowDownIsNotRetried(t *testing.T) {
	for _, status := range []int{429, 503} {
		requests := make(chan string, 100)
		withServer(t, func(w http.ResponseWriter, r *http.Request) {
			requests <- r.Method
			respond(status, "")(w, r)
		}, func(t *testing.T, s *s3) {
			assumeProbed(s)
			for _, err := range storetest.TryAll(t.Context(), s, "k") {
				storetest.WantError(t, err, objectstore.ErrSlowDown)
			}
		})
		if len(requests) != 4 {
			t.Errorf("4 operations made %d requests", len(requests))
		}
	}
}

func TestWrongRangesFail(t *testing.T) {
	for i, handler := range []http.HandlerFunc{
		respond(200, "0123456789", "ETag", "1"),
		respond(206, "0123", "ETag", "1", "Content-Range", "bytes 0-3/10"),
		respond(206, "23", "ETag", "1", "Content-Range", "bytes 2-3/10"),
		respond(206, "23", "ETag", "1", "Content-Range", "bytes 2-5/10", "Content-Length", "4"),
		respond(206, "23", "ETag", "1", "Content-Range", "bytes 2-5/10", "Transfer-Encoding", "chunked"),
		respond(416, ""),
	} {
		withServer(t, handler, func(t *testing.T, s *s3) {
			assumeProbed(s)
			if got, err := storetest.Read(t.Context(), s, "k", 2, 4); err == nil {
				t.Errorf("response %d passes for %q", i, got)
			}
		})
	}
}

func TestListingFollowsPagesInOrder(t *testing.T) {
	withServer(t, func(w http.ResponseWriter, r *http.Request) {
		token := r.FormValue("continuation-token")
		key := []string{probePrefix, newProbeKey(), "a", "b/", "c", "b"}[len(token)]
		fmt.Fprintf(w, "<ListBucketResult><Name>bucket</Name><IsTruncated>true</IsTruncated><NextContinuationToken>%sx</NextContinuationToken>"+
			"<Contents><Key>p/%s</Key></Contents></ListBucketResult>", token, key)
	}, func(t *testing.T, s *s3) {
		storetest.WantKeys(t, s, objectstore.Query{Limit: 2}, "a,c")
		if _, err := s.List(t.Context(), objectstore.Query{}); !strings.Contains(fmt.Sprint(err), "out of order") {
			t.Errorf("an unordered listing returns %v", err)
		}
	})
}

func TestStoreThatIgnoresCRC(t *testing.T) {
	const probes = "GET PUT PUT+MD5 GET"
	for verifies, want := range map[bool]string{true: probes + " PUT+MD5", false: probes} {
		var requests []string
		withServer(t, func(w http.ResponseWriter, r *http.Request) {
			data, _ := io.ReadAll(r.Body)
			sum, sent := md5.Sum(data), r.Header.Get("Content-MD5")
			if requests = append(requests, r.Method); sent != "" {
				requests[len(requests)-1] += "+MD5"
			}
			if r.Method == http.MethodGet {
				respond(200, emptyListing)(w, r)
			} else if verifies && sent != "" && sent != base64.StdEncoding.EncodeToString(sum[:]) {
				respond(400, "<Error><Code>BadDigest</Code></Error>")(w, r)
			} else {
				respond(200, "", "ETag", "1")(w, r)
			}
		}, func(t *testing.T, s *s3) {
			if err := s.Put(t.Context(), "k", objectstore.Bytes([]byte("x"))); (err == nil) != verifies {
				t.Errorf("with MD5 verified: %v, Put returns %v", verifies, err)
			}
			if verifies {
				storetest.WantError(t, s.Put(t.Context(), "k", objectstore.Body{CRC32C: 1}), objectstore.ErrChecksum)
			}
		})
		if got := strings.Join(requests, " "); got != want {
			t.Errorf("the requests are %s, want %s", got, want)
		}
	}
}

func TestStalledRequestsFail(t *testing.T) {
	withServer(t, func(http.ResponseWriter, *http.Request) { time.Sleep(16 * time.Second) }, func(t *testing.T, s *s3) {
		assumeProbed(s)
		storetest.WantUnusable(t, s, errStalled.Error())
		storetest.WantError(t, s.Put(t.Context(), "k", objectstore.Bytes(make([]byte, 1<<20))), errStalled)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		for _, err := range storetest.TryAll(ctx, s, "k") {
			storetest.WantError(t, err, context.DeadlineExceeded)
		}
	})
}

type throttled struct{ io.ReaderAt }

func (r throttled) ReadAt(p []byte, position int64) (int, error) {
	time.Sleep(time.Minute)
	return r.ReaderAt.ReadAt(p, position)
}

func TestOnlyTheStoreCanStall(t *testing.T) {
	withServer(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			respond(200, "", "ETag", "1")(w, r)
			return
		}
		respond(200, "", "ETag", "1", "Content-Length", "4")(w, r)
		for _, seconds := range []time.Duration{14, 14, 16} {
			io.WriteString(w, "x")
			w.(http.Flusher).Flush()
			time.Sleep(seconds * time.Second)
		}
	}, func(t *testing.T, s *s3) {
		assumeProbed(s)
		upload := objectstore.Bytes(make([]byte, 1<<20))
		upload.ReaderAt = throttled{upload.ReaderAt}
		storetest.WantError(t, s.Put(t.Context(), "k", upload), nil)
		body, err := s.Get(t.Context(), "k", 0, objectstore.ToEnd)
		if err != nil {
			t.Fatal(err)
		}
		defer body.Close()
		time.Sleep(time.Minute)
		data, err := io.ReadAll(body)
		storetest.WantError(t, err, errStalled)
		if string(data) != "xxx" {
			t.Errorf("read %q before the stall", data)
		}
	})
}

func TestCAFile(t *testing.T) {
	server := httptest.NewTLSServer(respond(200, emptyListing))
	defer server.Close()
	c := configFor(server.URL)
	storetest.WantUnusable(t, mustOpen(t, c), config.S3CAFileKey)
	c.CAFile = filepath.Join(t.TempDir(), "ca.crt")
	storetest.WantError(t, os.WriteFile(c.CAFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600), nil)
	storetest.WantKeys(t, mustOpen(t, c), objectstore.Query{}, "")
}

func TestChainNeverContinuesAnonymously(t *testing.T) {
	withServer(t, respond(200, emptyListing), func(t *testing.T, s *s3) {
		second := &credentials.Static{}
		s.credentials = credentials.New(&chain{providers: []credentials.Provider{&credentials.Static{}, second}})
		storetest.WantUnusable(t, s, "found no credentials")
		second.Value = credentials.Value{AccessKeyID: "a", SecretAccessKey: "b"}
		time.Sleep(credentialsTimeout)
		storetest.WantKeys(t, s, objectstore.Query{}, "")
	})
}

func TestOpenRefuses(t *testing.T) {
	for c, key := range map[Config]string{
		{URL: "file://relative/dir"}:                        config.RemoteURLKey,
		{URL: "gs://bucket"}:                                config.RemoteURLKey,
		{URL: "s3://id:the-secret@bucket"}:                  config.RemoteURLKey,
		{URL: "s3://host:9000/bucket"}:                      config.RemoteURLKey,
		{URL: "s3://bucket/a/../b"}:                         config.RemoteURLKey,
		{URL: "s3://bucket", Region: "a/b"}:                 config.S3RegionKey,
		{URL: "s3://bucket", SecretAccessKey: "the-secret"}: config.S3AccessKeyIDKey,
		{URL: "s3://bucket", CAFile: os.DevNull}:            config.S3CAFileKey,
		configFor("127.0.0.1:9000"):                         config.S3EndpointKey,
		configFor("http://127.0.0.1/bucket"):                config.S3EndpointKey,
		configFor("http://id:the-secret@127.0.0.1"):         config.S3EndpointKey,
	} {
		if _, err := Open(c); err == nil || !strings.Contains(err.Error(), key) || strings.Contains(err.Error(), "the-secret") {
			t.Errorf("%+v: got %v, want an error about %s", c, err, key)
		}
	}
}

func FuzzRangeSize(f *testing.F) {
	f.Add("bytes 2-5/10", int64(4), uint32(2), uint32(4))
	f.Fuzz(func(t *testing.T, header string, contentLength int64, position, length uint32) {
		size, err := rangeSize(header, contentLength, int64(position), int64(length))
		if err == nil && (size < 0 || size > int64(length) || header == "" && position > 0) {
			t.Errorf("accepted %d bytes", size)
		}
	})
}

func TestArchivedObjects(t *testing.T) {
	for class, want := range map[string]bool{"GLACIER": true, "DEEP_ARCHIVE": true, "GLACIER_IR": false, "STANDARD": false, "": false} {
		listing := "<ListBucketResult><Name>bucket</Name><Contents><Key>p/k</Key><StorageClass>" + class + "</StorageClass></Contents></ListBucketResult>"
		withServer(t, respond(200, listing), func(t *testing.T, s *s3) {
			if listed, err := s.List(t.Context(), objectstore.Query{}); len(listed) != 1 || listed[0].Archived != want {
				t.Errorf("class %q is listed as %+v, %v", class, listed, err)
			}
		})
	}
	withServer(t, respond(403, "<Error><Code>InvalidObjectState</Code></Error>"), func(t *testing.T, s *s3) {
		assumeProbed(s)
		_, err := s.Get(t.Context(), "k", 0, 1)
		storetest.WantError(t, err, objectstore.ErrArchived)
	})
}
