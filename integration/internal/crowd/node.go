package crowd

import (
	"context"
	"crypto/tls"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol/client"
)

// nodeTimeout is how long a broker waits for the connection on which it pings a peer.
const nodeTimeout = 3 * time.Second

// Node connects to a listener as a broker does, from the host of the nodes. TLS and SASL may be nil.
type Node struct {
	Address string
	TLS     *tls.Config
	SASL    sasl.Mechanism
}

// ReconnectDuring runs a load, and meanwhile connects once a second. It returns the longest time until a
// connection was ready for requests, including failed attempts.
func (n Node) ReconnectDuring(load func()) (longest time.Duration) {
	ctx, cancel := context.WithCancel(context.Background())
	var node sync.WaitGroup
	node.Go(func() {
		for wait.Sleep(ctx, time.Second) {
			began := time.Now()
			for !n.connects(ctx) && wait.Sleep(ctx, 50*time.Millisecond) {
			}
			longest = max(longest, time.Since(began))
		}
	})
	load()
	cancel()
	node.Wait()
	return longest
}

func (n Node) connects(ctx context.Context) bool {
	config := client.Config{SASL: n.SASL}
	if n.TLS != nil {
		config.Dial = (&tls.Dialer{Config: n.TLS}).DialContext
	}
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	conn, err := client.Dial(ctx, n.Address, config)
	if err == nil {
		conn.Close()
	}
	return err == nil
}
