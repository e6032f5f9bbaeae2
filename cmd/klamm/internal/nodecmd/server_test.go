package nodecmd

import (
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/config"
)

// B165: a listener that others reach tells them an address that they do not.
func TestLoopbackWarning(t *testing.T) {
	const node = "process.roles=broker,controller node.id=1 controller.quorum.voters=1@localhost:9093 " +
		"controller.listener.names=CONTROLLER "
	for listeners, warned := range map[string]bool{
		"listeners=PLAINTEXT://:9092,CONTROLLER://localhost:9093 advertised.listeners=PLAINTEXT://localhost:9092":          true,
		"listeners=PLAINTEXT://0.0.0.0:9092,CONTROLLER://localhost:9093 advertised.listeners=PLAINTEXT://127.0.0.1:9092":   true,
		"listeners=PLAINTEXT://[::]:9092,CONTROLLER://localhost:9093 advertised.listeners=PLAINTEXT://[::1]:9092":          true,
		"listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093":                                                 false,
		"listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://localhost:9093 advertised.listeners=PLAINTEXT://localhost:9092": false,
		"listeners=PLAINTEXT://:9092,CONTROLLER://localhost:9093 advertised.listeners=PLAINTEXT://broker.example:9092":     false,
	} {
		cfg, err := config.Load("", nil, strings.Fields(node+listeners))
		if err != nil {
			t.Fatal(err)
		}
		var log strings.Builder
		announce(cfg, zerolog.New(&log))
		if strings.Contains(log.String(), "loopback") != warned {
			t.Errorf("%s:\n%s", listeners, log.String())
		}
	}
}
