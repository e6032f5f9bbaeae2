//go:build integration

package operations

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// These tests log measurements, and assert nothing about time. Run them with -v on a quiet machine.

func singleMonitored(t *testing.T) (*monitored, *harness.Node) {
	t.Helper()
	n := harness.New(t)
	w := newMonitored(t, &harness.Cluster{Nodes: []*harness.Node{n}})
	n.Restart()
	w.awaitReady(n)
	return w, n
}

func TestMeasureScrapeOfManyPartitions(t *testing.T) {
	harness.Soak(t)
	const topics, perTopic, scrapes = 100, 100, 51
	w, n := singleMonitored(t)
	for i := range topics {
		w.CreateOn(fmt.Sprint("topic-", i), slices.Repeat([][]int32{{1}}, perTopic)...)
	}
	w.Patience = 5 * time.Minute
	w.awaitMetric(n, "kafka_server_replicamanager_leadercount", is(topics*perTopic))
	url := "http://" + w.listeners[n] + "/metrics"
	_, text := clustertest.Get(url)
	if sizes := strings.Count(text, "\nkafka_log_log_size{"); sizes != topics*perTopic {
		t.Fatalf("the scrape has the sizes of %d partitions", sizes)
	}
	t.Logf("%d series in %d bytes", strings.Count(text, "\n")-strings.Count(text, "\n#")-1, len(text))
	for _, encoding := range []string{"gzip", "identity"} {
		req, err := http.NewRequest(http.MethodGet, url, nil)
		check.NoError(w.T, err)
		req.Header.Set("Accept-Encoding", encoding)
		var times []time.Duration
		var size int64
		before := n.Usage()
		for range scrapes {
			begin := time.Now()
			resp, err := http.DefaultClient.Do(req)
			check.NoError(w.T, err)
			size, err = io.Copy(io.Discard, resp.Body)
			check.NoError(w.T, err)
			check.NoError(w.T, resp.Body.Close())
			times = append(times, time.Since(begin))
		}
		slices.Sort(times)
		t.Logf("%s: median %v, slowest %v, %v of the node's CPU per scrape, %d bytes",
			encoding, times[scrapes/2], times[scrapes-1], (n.Usage().CPU-before.CPU)/scrapes, size)
	}
}

func TestMeasureIdleNode(t *testing.T) {
	harness.Soak(t)
	const scrapeInterval, scrapes = 15 * time.Second, 4
	plain := harness.Start(t)
	w, scraped := singleMonitored(t)
	for range scrapes {
		if status, body := clustertest.Get("http://" + w.listeners[scraped] + "/metrics"); status != http.StatusOK {
			t.Fatalf("%d %s", status, body)
		}
		time.Sleep(scrapeInterval)
	}
	for name, n := range map[string]*harness.Node{"without a metrics listener": plain, "scraped every 15 s": scraped} {
		u := n.Usage()
		t.Logf("%s: %.1f MiB resident, %v of CPU in %v", name, float64(u.RSS)/(1<<20), u.CPU, scrapes*scrapeInterval)
	}
}
