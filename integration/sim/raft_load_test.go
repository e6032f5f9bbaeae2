package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/dial"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

const (
	raftWriters = 2
	quotaKey    = "producer_byte_rate"
)

// raftClient sends requests to the controller that has last accepted one.
type raftClient struct {
	c    *raftCluster
	rng  *rand.Rand
	conn *client.Conn // nil after a failure
}

// request returns nil if no response arrives in time.
func (r *raftClient) request(req kmsg.Request, timeout time.Duration) kmsg.Response {
	ctx, cancel := context.WithTimeout(r.c.ended, timeout)
	defer cancel()
	if r.conn == nil {
		to := oneOf(r.rng, r.c.controllers()...)
		if leader := r.c.leader(); r.rng.IntN(2) == 0 && leader != nil {
			to = leader
		}
		dialer := &dial.Dialer{Network: r.c.client.Dial, SetupTimeout: time.Second}
		conn, err := client.Dial(ctx, to.address(), client.Config{ClientID: "sim", Dialer: dialer})
		if err != nil {
			return nil
		}
		r.conn = conn
	}
	resp, err := r.conn.Request(ctx, req)
	if err != nil {
		r.disconnect()
		return nil
	}
	return resp
}

func (r *raftClient) disconnect() {
	if r.conn != nil {
		_ = r.conn.Close()
		r.conn = nil
	}
}

// pause sleeps for a random time, and reports whether the run goes on.
func (r *raftClient) pause(most time.Duration) bool {
	return wait.Sleep(r.c.ended, time.Duration(r.rng.Int64N(int64(most))))
}

// writeSteadily gives new users a quota, which needs no broker.
func (c *raftCluster) writeSteadily(rng *rand.Rand) {
	writer := &raftClient{c: c, rng: rng}
	defer writer.disconnect()
	for writer.pause(2 * c.mix.meanWriteSpacing) {
		user := fmt.Sprintf("%x%s", rng.Uint64(), strings.Repeat("x", oneOf(rng, 0, 0, 0, 200)))
		req := &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
			Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: &user}},
			Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: quotaKey, Value: 1000}},
		}}}
		sent := time.Now()
		resp, ok := writer.request(req, clientTimeout).(*kmsg.AlterClientQuotasResponse)
		if !ok {
			continue
		}
		switch code := protocol.Error(resp.Entries[0].ErrorCode); {
		case resp.Entries[0].ErrorCode == 0:
			c.check.acknowledge(user, sent)
		case code == protocol.ErrNotController, code == protocol.ErrRequestTimedOut:
			writer.disconnect()
		default:
			c.failf("AlterClientQuotas fails with %v", code)
		}
	}
}

func hasQuota(img *metadata.Image, user string) bool {
	_, exists := img.Quota(metadata.QuotaEntity{{Type: "user", Name: &user}}, quotaKey)
	return exists
}
