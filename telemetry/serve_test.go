package telemetry

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
)

func TestHealthChecks(t *testing.T) {
	m := New("test")
	reason := errors.New("no quorum")
	m.Readiness(func() error { return reason })
	expect := func(path, want string) {
		t.Helper()
		resp := httptest.NewRecorder()
		m.routes().ServeHTTP(resp, httptest.NewRequest("GET", path, nil))
		if got := fmt.Sprint(resp.Code, " ", resp.Body); got != want+"\n" {
			t.Errorf("%s: %q", path, got)
		}
	}
	expect("/livez", "200 live")
	expect("/readyz", "503 not ready: no quorum")
	expect("/healthz", "404 not found; the paths are /metrics, /livez and /readyz")
	reason = nil
	expect("/readyz", "200 ready")
}

func TestGzipIsNegotiated(t *testing.T) {
	for accepted, want := range map[string]bool{"": false, "gzip": true, "br, gzip;q=0.5": true, "gzip; q=0.0": false, "identity": false} {
		req := httptest.NewRequest("GET", "/metrics", nil)
		if req.Header.Set("Accept-Encoding", accepted); acceptsGzip(req) != want {
			t.Errorf("%q: want %t", accepted, want)
		}
	}
}

func TestHistogramsAreCumulative(t *testing.T) {
	m := New("test")
	m.Histograms("h", "Help.", []time.Duration{time.Millisecond, time.Second}, func(emit EmitHistogram) {
		emit([]uint64{1, 0, 2}, 4.5, "request", "Produce")
	})
	var out strings.Builder
	if err := m.write(&out); err != nil {
		t.Fatal(err)
	}
	const want = `# HELP h Help.
# TYPE h histogram
h_bucket{le="0.001",request="Produce"} 1
h_bucket{le="1",request="Produce"} 1
h_bucket{le="+Inf",request="Produce"} 3
h_sum{request="Produce"} 4.5
h_count{request="Produce"} 3
`
	if !strings.HasSuffix(out.String(), want) {
		t.Errorf("got:\n%s", out.String())
	}
}

// Prometheus's own parser reads back any label value and number.
func FuzzExposition(f *testing.F) {
	f.Add("plain", 12.0)
	f.Add("a\"} 1\nb{c=\"\\", 1e300)
	f.Add("\xff\r\x00ü", -0.25)
	f.Fuzz(func(t *testing.T, label string, value float64) {
		e := newExposition()
		e.emit(&Family{Name: "m", Help: "A \\ and a\nline."}, value, "z", "", "group", label)
		var text bytes.Buffer
		if err := e.writeTo(&text); err != nil {
			t.Fatal(err)
		}
		parser := expfmt.NewTextParser(model.LegacyValidation)
		families, err := parser.TextToMetricFamilies(&text)
		if err != nil || len(families) != 1 || len(families["m"].Metric) != 1 {
			t.Fatalf("%v, %v", families, err)
		}
		got := families["m"].Metric[0]
		if v := got.Gauge.GetValue(); got.Label[0].GetValue() != validText(label) || v != value && !math.IsNaN(value) {
			t.Errorf("got %v", got)
		}
	})
}

func BenchmarkScrape(b *testing.B) {
	m := New("test")
	size := &Family{Name: "kafka_log_log_size", Help: "Bytes."}
	m.Collect(func(emit Emit) {
		for i := range 60_000 {
			emit(size, float64(i), "topic", "orders", "partition", strconv.Itoa(i))
		}
	}, size)
	for b.Loop() {
		if err := m.write(io.Discard); err != nil {
			b.Fatal(err)
		}
	}
}
