package broker

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

func TestWhenABrokerReleasesItsClients(t *testing.T) {
	for name, tt := range map[string]struct {
		standing
		want bool
	}{
		"controllers are down":        {standing{controllerSilence: time.Hour}, false},
		"peers are down":              {standing{cutOff: time.Second}, false},
		"cut off":                     {standing{cutOff: time.Second, controllerSilence: 3 * time.Second}, true},
		"perhaps the only survivor":   {standing{cutOff: time.Minute, controllerSilence: time.Minute}, false},
		"fenced":                      {standing{fenced: true}, false},
		"disk hangs":                  {standing{diskHangs: true}, false},
		"fenced and disk hangs":       {standing{diskHangs: true, fenced: true}, true},
		"evicted and disk hangs":      {standing{diskHangs: true, replaced: true}, true},
		"evicted with late metadata":  {standing{staleLeader: time.Second}, true},
		"evicted a moment ago":        {standing{staleLeader: pingInterval}, false},
		"its eviction is old news":    {standing{staleLeader: time.Second, controllerSilence: time.Minute}, false},
		"a peer is briefly ahead":     {standing{fencedAtPeer: true}, false},
		"fenced without a controller": {standing{fencedAtPeer: true, controllerSilence: time.Hour}, true},
	} {
		if reason := tt.releaseReason(9 * time.Second); (reason != "") != tt.want {
			t.Errorf("%s: the reason is %q, want a release: %t", name, reason, tt.want)
		}
	}
}

func TestWhatPeersSayOfABroker(t *testing.T) {
	img := imageOfBrokers(t, 3)
	m := newMonitor(new(Config), func() *metadata.Image { return img }, zerolog.Nop())
	if m.peers = []*pinger{{}}; m.pollCutOff(1) != 0 {
		t.Error("the loss of the only peer counts as being cut off")
	}
	if m.peers = []*pinger{{}, {}}; m.pollCutOff(1) != 0 || m.pollCutOff(2) == 0 {
		t.Error("want the broker to be cut off exactly if both peers are silent")
	}
	if m.peers[0].refused.Store(true); m.pollCutOff(2) != 0 {
		t.Error("a refused connection counts as being cut off")
	}
	for _, ahead := range []int64{-1, 0, 1} {
		if m.peers[0].fencedAt.Store(img.Offset() + ahead); m.fencedAtPeer() != (ahead > 0) {
			t.Errorf("a peer that is %d records ahead is believed: %t", ahead, m.fencedAtPeer())
		}
	}
}

func TestOnlyUnreachablePeersCutABrokerOff(t *testing.T) {
	for cause, want := range map[error]bool{
		context.DeadlineExceeded:             true,
		os.ErrDeadlineExceeded:               true,
		syscall.EHOSTUNREACH:                 true,
		syscall.ENETUNREACH:                  true,
		&net.DNSError{IsTemporary: true}:     true,
		&net.DNSError{IsNotFound: true}:      false, // a deleted pod
		io.EOF:                               false, // a proxy without its backend
		syscall.ECONNREFUSED:                 false,
		syscall.ECONNRESET:                   false,
		syscall.EMFILE:                       false,
		protocol.ErrSASLAuthenticationFailed: false,
	} {
		m := newMonitor(new(Config), metadata.Empty, zerolog.Nop())
		for range minCutOffPeers {
			p := &pinger{due: make(chan struct{}, 1), dial: func(context.Context, protocol.NodeID) (PeerConn, error) {
				return nil, fmt.Errorf("connect: %w", cause)
			}}
			p.tick()
			p.pingOnNewConnection(t.Context())
			m.peers = append(m.peers, p)
		}
		if got := m.pollCutOff(len(m.peers)) > 0; got != want {
			t.Errorf("after %T (%[1]v), the broker is cut off: %t", cause, got)
		}
	}
}
