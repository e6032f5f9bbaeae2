package backend

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/storetest"
)

func commandConfig() Config {
	c := configFor("http://127.0.0.1")
	c.ForCommand = true
	return c
}

func hangUp(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

func TestCommandsRetryEachRequest(t *testing.T) {
	const pages = 3 * maxAttempts
	faults := []http.HandlerFunc{
		respond(503, "<Error><Code>SlowDown</Code></Error>"), respond(500, ""), respond(429, ""), hangUp,
		respond(400, "<Error><Code>RequestTimeout</Code></Error>"),
		func(http.ResponseWriter, *http.Request) { time.Sleep(5 * time.Minute) },
	}
	var requests atomic.Int64
	withConfig(t, commandConfig(), func(w http.ResponseWriter, r *http.Request) {
		n, token := int(requests.Add(1)), r.FormValue("continuation-token")
		switch {
		case n%2 == 1:
			faults[n/2%len(faults)](w, r)
		case r.FormValue("list-type") != "":
			fmt.Fprintf(w, "<ListBucketResult><Name>bucket</Name><IsTruncated>%t</IsTruncated><NextContinuationToken>%sx</NextContinuationToken>"+
				"<Contents><Key>p/k%[2]s</Key></Contents></ListBucketResult>", len(token) < pages-1, token)
		case r.Method == http.MethodDelete:
			respond(204, "")(w, r)
		default:
			respond(200, "", "ETag", "1")(w, r)
		}
	}, func(t *testing.T, s *s3) {
		assumeProbed(s)
		if listed, err := s.List(t.Context(), objectstore.Query{}); len(listed) != pages {
			t.Errorf("listed %d keys, %v", len(listed), err)
		}
		for range faults {
			storetest.Put(t, s, "k", "content")
		}
		for range faults {
			storetest.WantError(t, s.Delete(t.Context(), "k"), nil)
		}
		for range faults {
			_, err := storetest.Read(t.Context(), s, "k", 0, objectstore.ToEnd)
			storetest.WantError(t, err, nil)
		}
	})
}

func TestCommandsGiveUp(t *testing.T) {
	for _, c := range []struct {
		status   int
		code     string
		requests int64
	}{{503, "NoQuorum", maxAttempts}, {403, "AccessDenied", 1}, {403, "InvalidAccessKeyId", 1}, {404, "NoSuchBucket", 1}} {
		var requests atomic.Int64
		withConfig(t, commandConfig(), func(w http.ResponseWriter, r *http.Request) {
			requests.Add(1)
			respond(c.status, "<Error><Code>"+c.code+"</Code><Message>the reason</Message></Error>")(w, r)
		}, func(t *testing.T, s *s3) {
			assumeProbed(s)
			_, err := s.Get(t.Context(), "k", 0, 1)
			if !strings.Contains(fmt.Sprint(err), c.code+": the reason") || requests.Load() != c.requests {
				t.Errorf("%s: got %v after %d requests", c.code, err, requests.Load())
			}
			if c.status == 503 {
				storetest.WantError(t, err, objectstore.ErrSlowDown)
			}
		})
	}
}

// breakingWriter hangs up after a number of bytes.
type breakingWriter struct {
	http.ResponseWriter
	after int
}

func (w breakingWriter) Write(p []byte) (int, error) {
	w.ResponseWriter.Write(p[:min(len(p), w.after)])
	w.ResponseWriter.(http.Flusher).Flush()
	panic(http.ErrAbortHandler)
}

func TestCommandsResumeBrokenDownloads(t *testing.T) {
	content := strings.Repeat("0123456789", 10)
	for _, after := range []int{3, 0} {
		withConfig(t, commandConfig(), func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("ETag", `"1"`)
			http.ServeContent(breakingWriter{w, after}, r, "", time.Now(), strings.NewReader(content))
		}, func(t *testing.T, s *s3) {
			assumeProbed(s)
			for length, want := range map[int64]string{objectstore.ToEnd: content[5:], 50: content[5:55], 200: content[5:]} {
				got, err := storetest.Read(t.Context(), s, "k", 5, length)
				if after > 0 && (got != want || err != nil) || after == 0 && err == nil {
					t.Errorf("with %d bytes a response, read %q, %v", after, got, err)
				}
			}
		})
	}
}

func TestWaitForAResponseGrows(t *testing.T) {
	var delay atomic.Int64
	withServer(t, func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		if r.ContentLength != 1 {
			time.Sleep(time.Duration(delay.Load()) * time.Second)
		}
		if r.Method == http.MethodGet {
			io.WriteString(w, emptyListing)
		} else {
			w.Header().Set("ETag", "1")
		}
	}, func(t *testing.T, s *s3) {
		assumeProbed(s)
		put := func(size int) error { return s.Put(t.Context(), "k", objectstore.Bytes(make([]byte, size))) }
		list := func(limit int) error {
			_, err := s.List(t.Context(), objectstore.Query{Limit: limit})
			return err
		}
		delay.Store(17)
		for _, want := range []error{errStalled, nil, nil} {
			storetest.WantError(t, put(largeUpload), want)
			storetest.WantError(t, put(1), nil)
			storetest.WantError(t, list(0), want)
			storetest.WantError(t, list(1), errStalled)
		}
		s.patience.largeUploads.factor = 0
		storetest.WantError(t, put(3*forwardRate), nil)
		delay.Store(maxStretch*15 + 1)
		for range 5 {
			storetest.WantError(t, put(largeUpload), errStalled)
		}
	})
}

func TestProbeWritesNoKeyTwice(t *testing.T) {
	written := map[string]bool{"/bucket/p/" + probePrefix: true} // An earlier probe has left it.
	withServer(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodGet:
			var listing bytes.Buffer
			for path := range written {
				if key := strings.TrimPrefix(path, "/bucket/"); r.FormValue("prefix") == "p/"+probePrefix && strings.Contains(key, probePrefix) {
					fmt.Fprintf(&listing, "<Contents><Key>%s</Key></Contents>", key)
				}
			}
			fmt.Fprintf(w, "<ListBucketResult><Name>bucket</Name>%s</ListBucketResult>", &listing)
		case r.Method == http.MethodDelete:
			delete(written, r.URL.Path)
			respond(204, "")(w, r)
		case written[r.URL.Path]:
			respond(429, "")(w, r)
		case r.Header.Get("Content-MD5") == "eV8yArF8trw9S3cdjGyerw==": // of "other"
			respond(400, "<Error><Code>BadDigest</Code></Error>")(w, r)
		default:
			written[r.URL.Path] = true
			respond(200, "", "ETag", "1")(w, r)
		}
	}, func(t *testing.T, s *s3) {
		storetest.Put(t, s, "k", "x")
		storetest.WantError(t, s.CheckWrite(t.Context()), nil)
		if len(written) != 1 || !written["/bucket/p/k"] {
			t.Errorf("the bucket has %v", written)
		}
	})
}

func TestAnnouncedExpiryLastsAsLongAsItsRule(t *testing.T) {
	var removed atomic.Bool
	withServer(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, ".log") && !removed.Load() {
			w.Header().Set("X-Amz-Expiration", `expiry-date="Fri, 23 Dec 2033 00:00:00 GMT", rule-id="tidy"`)
		}
		respond(200, "", "ETag", "1")(w, r)
	}, func(t *testing.T, s *s3) {
		assumeProbed(s)
		storetest.Put(t, s, "a.log", "x")
		time.Sleep(recheckInterval)
		storetest.Put(t, s, "manifest", "x")
		if e := s.Expiry(); e == nil || e.Key != "a.log" || e.Rule != "tidy" || e.At.Year() != 2033 {
			t.Errorf("the expiry is %+v", e)
		}
		removed.Store(true)
		time.Sleep(recheckInterval)
		storetest.Put(t, s, "manifest", "x")
		if e := s.Expiry(); e != nil {
			t.Errorf("without the rule, the expiry is %+v", e)
		}
	})
}
