//go:build integration

package harness

import (
	"bufio"
	"crypto/tls"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// WithMetrics is the setting of a node that serves metrics, on a port of its choice.
const WithMetrics = "klamm.metrics.listener=localhost:0"

// scrapeTimeout ends the scrape of a node that hangs.
const scrapeTimeout = 30 * time.Second

var metricsLine = regexp.MustCompile(`"listener":"([^"]+)",[^\n]*"message":"(?:serving metrics|metrics are served)"`)

// Metrics returns the node's current metrics, keyed by name and labels as the node prints them. It
// returns false if the node does not serve them, as before its start and after its exit.
func (n *Node) Metrics() (series map[string]float64, ok bool) {
	n.t.Helper()
	served := metricsLine.FindAllStringSubmatch(n.Log(), -1)
	if len(served) == 0 {
		return nil, false
	}
	scheme, scraper := "http://", &http.Client{Timeout: scrapeTimeout}
	if n.production != nil {
		ca := n.production.security.CA
		config := &tls.Config{RootCAs: ca.Pool(), ServerName: "localhost", Certificates: []tls.Certificate{ca.Issue(n.t, "prometheus").TLS()}}
		scheme, scraper = "https://", &http.Client{Timeout: scrapeTimeout, Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
	}
	resp, err := scraper.Get(scheme + served[len(served)-1][1] + "/metrics")
	if err != nil {
		return nil, false
	}
	defer resp.Body.Close()
	series = make(map[string]float64)
	for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
		at := strings.LastIndexByte(lines.Text(), ' ') // a label may contain a space
		if at < 0 || lines.Text()[0] == '#' {
			continue
		}
		if value, err := strconv.ParseFloat(lines.Text()[at+1:], 64); err == nil {
			series[lines.Text()[:at]] = value
		}
	}
	return series, true
}
