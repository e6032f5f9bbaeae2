package sim

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// handlerMonitor checks what a server promises to its handlers.
type handlerMonitor struct {
	w *world
	// regions counts the file regions that the server has yet to release.
	regions atomic.Int64
	// produced counts the Produce requests.
	produced atomic.Uint64

	mu sync.Mutex
	// waits counts each connection's responses whose Wait has not returned. It has no zeros.
	waits map[*server.Conn]int
	// onListener has any connection of each listener, which leads to its server.
	onListener map[string]*server.Conn
}

func (m *handlerMonitor) watch(apis []server.API) []server.API {
	watched := slices.Clone(apis)
	for i, api := range apis {
		if api.Access == nil {
			continue // server.New refuses it.
		}
		watched[i].Access = func(ctx context.Context, req *server.Request, handle server.Handler) server.Answer {
			m.checkStart(req, api.RunsAhead)
			return m.follow(req.Conn, api.Access(ctx, req, handle))
		}
	}
	return watched
}

func (m *handlerMonitor) checkStart(req *server.Request, runsAhead bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	c, name := req.Conn, kmsg.NameForKey(req.Key)
	m.onListener[c.Listener] = c
	if req.Key == protocol.KeyProduce {
		m.produced.Add(1)
	}
	switch {
	case req.ClientID == forbidden:
		m.w.failf("invariant 13: %s from %s reaches its handler, although its connection must have ended", name, c.RemoteAddr)
	case c.Listener == secureListener && c.Principal == server.Anonymous && req.Key != protocol.KeyAPIVersions:
		m.w.failf("invariant 13: %s from %s reaches its handler before the login", name, c.RemoteAddr)
	case !runsAhead && m.waits[c] > 0:
		m.w.failf("%s from %s is handled out of order, while %d earlier responses wait", name, c.RemoteAddr, m.waits[c])
	case m.waits[c] > m.w.net.servers.limits.maxUnanswered+1: // The writer has taken one from the queue.
		m.w.failf("%s from %s is handled while %d responses wait", name, c.RemoteAddr, m.waits[c])
	}
}

// follow counts the Wait and the regions of a response until the server has finished with them.
func (m *handlerMonitor) follow(c *server.Conn, a server.Answer) server.Answer {
	for i, part := range a.Parts {
		if part.Region != nil {
			m.regions.Add(1)
			a.Parts[i].Region = &watchedRegion{Region: part.Region, monitor: m}
		}
	}
	if complete := a.Wait; complete != nil {
		m.addWait(c, 1)
		a.Wait = func(ctx context.Context) server.Answer {
			defer m.addWait(c, -1)
			return m.follow(c, complete(ctx))
		}
	}
	return a
}

func (m *handlerMonitor) addWait(c *server.Conn, delta int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.waits[c] += delta; m.waits[c] == 0 {
		delete(m.waits, c)
	}
}

func (m *handlerMonitor) leak() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if regions := m.regions.Load(); regions != 0 {
		return fmt.Sprintf("%d file regions are not released", regions)
	}
	for c, waits := range m.waits {
		// The fetches of other nodes wait on connections that have not ended.
		if hasEnded := fieldOf[atomic.Int64](structOf(c), "graceEnd").Load() != 0; hasEnded {
			return fmt.Sprintf("%d responses for %s were never completed", waits, c.RemoteAddr)
		}
	}
	for listener, c := range m.onListener {
		for key, slots := range *fieldOf[map[int16]chan struct{}](structOf(c).FieldByName("server").Elem(), "listings") {
			if len(slots) > 0 {
				return fmt.Sprintf("%d listings of %s on %s have not ended", len(slots), kmsg.NameForKey(key), listener)
			}
		}
	}
	return ""
}

type watchedRegion struct {
	server.Region
	monitor    *handlerMonitor
	isReleased atomic.Bool
}

func (r *watchedRegion) ReadAt(p []byte, off int64) (int, error) {
	if r.isReleased.Load() {
		r.monitor.w.failf("the server reads a file region that it has released")
	}
	return r.Region.ReadAt(p, off)
}

func (r *watchedRegion) Release() {
	if r.isReleased.Swap(true) {
		r.monitor.w.failf("the server releases a file region twice")
		return
	}
	r.monitor.regions.Add(-1)
	r.Region.Release()
}
