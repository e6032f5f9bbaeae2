package nodecmd

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/config"
)

func TestTheConsoleIsToldWhichPortsTheNodeUses(t *testing.T) {
	node := &config.Config{Listeners: config.Listeners{
		Broker:     []config.Listener{{Host: "0.0.0.0", Port: 9092}},
		Controller: []config.Listener{{Host: "localhost", Port: 9093}},
		Advertised: []config.Listener{{Host: "localhost", Port: 9092}},
	}}
	for address, want := range map[string]string{"localhost:9092": "serves clients", "127.0.0.1:9093": "own controller"} {
		_, _, err := startDevConsole(t.Context(), address, "", node)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", address, err, want)
		}
	}
	for _, address := range []string{"localhost:0", "localhost:9094", "127.0.0.2:9093"} {
		if err := checkConsolePort(address, node); err != nil {
			t.Errorf("%s: %v", address, err)
		}
	}
}
