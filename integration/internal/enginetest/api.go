//go:build integration

package enginetest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/klamm/klamm/integration/internal/linux"
	"github.com/klamm/klamm/internal/base/wait"
)

// healthInterval is shorter than the image's, so that tests do not wait for it.
const healthInterval = time.Second

// container is an entry of Docker's list of containers.
type container struct {
	ID              string
	Names           []string
	State           string
	NetworkSettings struct {
		Networks map[string]struct{ IPAddress string }
	}
}

// get calls the engine's API, and decodes a list of containers if into is not nil.
func (e *Engine) get(path string, into *[]container) error {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", e.socket())
	}
	client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}, Timeout: startTimeout}
	resp, err := client.Get("http://engine" + path)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	switch {
	case resp.StatusCode != http.StatusOK:
		return fmt.Errorf("%s: %s", path, resp.Status)
	case into == nil:
		return nil
	}
	return json.NewDecoder(resp.Body).Decode(into)
}

func (e *Engine) list(query string) (containers []container, err error) {
	err = e.get("/containers/json"+query, &containers)
	return containers, err
}

// WithHealthChecks runs the containers' health checks while do runs. Podman leaves that to timers of systemd.
func (e *Engine) WithHealthChecks(do func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var checking sync.WaitGroup
	defer checking.Wait()
	defer cancel()
	checking.Go(func() {
		for wait.Sleep(ctx, healthInterval) {
			// After an error, such as for a container that has just stopped, do keeps waiting or fails.
			containers, _ := e.list("")
			for _, c := range containers {
				_ = e.get("/v4.0.0/libpod/containers/"+c.ID+"/healthcheck", nil)
			}
		}
	})
	do()
}

// Dial connects from the engine's host. It resolves localhost, and the names and short IDs of
// containers as other containers would.
func (e *Engine) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	ip, err := e.resolve(host)
	if err != nil {
		return nil, err
	}
	// A socket belongs to the network namespace of the thread that creates it.
	runtime.LockOSThread()
	own, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		runtime.UnlockOSThread()
		return nil, err
	}
	defer func() {
		if linux.EnterNetwork(own) == nil { // otherwise the thread ends with this goroutine
			runtime.UnlockOSThread()
		}
		own.Close()
	}()
	engines, err := os.Open(e.namespace())
	if err != nil {
		return nil, err
	}
	defer engines.Close()
	if err := linux.EnterNetwork(engines); err != nil {
		return nil, err
	}
	return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(ip, port))
}

func (e *Engine) resolve(host string) (string, error) {
	if host == "localhost" {
		return "127.0.0.1", nil
	}
	containers, err := e.list("")
	for _, c := range containers {
		if !strings.HasPrefix(c.ID, host) && c.Names[0] != "/"+host {
			continue
		}
		for _, network := range c.NetworkSettings.Networks {
			return network.IPAddress, nil
		}
	}
	return "", &net.OpError{Op: "dial", Err: errors.Join(fmt.Errorf("no running container is named %s", host), err)}
}
