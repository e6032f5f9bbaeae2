package broker

import (
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/metadata"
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
