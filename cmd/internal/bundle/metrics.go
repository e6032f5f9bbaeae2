package bundle

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/klamm/klamm/telemetry"
)

// maxErrorBytes bounds what an error quotes of a response.
const maxErrorBytes = 200

// Metrics returns the parts that a node's metrics listener serves. It takes a CPU profile unless
// cpu, a whole number of seconds, is 0.
func Metrics(client *http.Client, listener *url.URL, cpu time.Duration) []Part {
	dir := "metrics/" + strings.ReplaceAll(listener.Hostname(), ":", "-") + "-" + listener.Port() + "/"
	part := func(name, path string, takes time.Duration) Part {
		return Part{name: dir + name, takes: takes, collect: func(ctx context.Context, w io.Writer) error {
			return download(ctx, w, client, listener.String()+path)
		}}
	}
	parts := []Part{
		part("metrics.prom", "/metrics", 0),
		part("ready.txt", telemetry.ReadyPath, 0),
		part("goroutines.txt", telemetry.ProfilesPath+"goroutine?debug=1", 0),
		part("heap.pprof", telemetry.ProfilesPath+"heap?gc=1", 0),
		part("mutex.pprof", telemetry.ProfilesPath+"mutex", 0),
	}
	if cpu > 0 {
		parts = append(parts, part("cpu.pprof", fmt.Sprintf("%sprofile?seconds=%d", telemetry.ProfilesPath, cpu/time.Second), cpu))
	}
	return parts
}

func download(ctx context.Context, w io.Writer, client *http.Client, address string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return err
	}
	resp, err := client.Do(req)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err // without the path, all parts of a node that is down have one reason
	}
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	switch code, path := resp.StatusCode, req.URL.Path; {
	case code == http.StatusOK, code == http.StatusServiceUnavailable && path == telemetry.ReadyPath:
		_, err = io.Copy(w, resp.Body)
		return err
	case code == http.StatusNotFound && strings.HasPrefix(path, telemetry.ProfilesPath):
		return note("the node serves profiles only with klamm.metrics.pprof.enable=true")
	}
	reason, _ := io.ReadAll(io.LimitReader(resp.Body, maxErrorBytes)) // the status is the error
	return fmt.Errorf("%s: %q", resp.Status, strings.TrimSpace(string(reason)))
}
