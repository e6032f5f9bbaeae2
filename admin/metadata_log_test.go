package admin

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin/internal/ask"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/protocol/client"
)

// reportingBroker responds to every request with its problems.
type reportingBroker []Problem

func (b reportingBroker) Request(context.Context, kmsg.Request) (kmsg.Response, error) {
	resp := kmsg.NewPtrDescribeClusterResponse()
	problem.Call.Respond(resp, problem.Report{Problems: b})
	return resp, nil
}

func TestTheConnectionThatReadsTheLogTellsWhetherItIsStale(t *testing.T) {
	stale := reportingBroker{{Kind: problem.MetadataStale}}
	for name, c := range map[string]struct {
		src  inspect.Source
		want bool
	}{
		"a broker without a controller": {&remoteLog{ctx: t.Context(), node: &brokerPages{stale}}, true},
		"a broker with one":             {&remoteLog{ctx: t.Context(), node: &brokerPages{reportingBroker{}}}, false},
		"the active controller":         {&remoteLog{ctx: t.Context(), node: &controllerPages{conn: stale}}, false},
		"files":                         {inspect.Files(t.TempDir()), false},
	} {
		if got, err := LogIsStale(c.src); got != c.want || err != nil {
			t.Errorf("%s: got %v and the error %v, want %v", name, got, err, c.want)
		}
	}
}

func TestOnlyATimeoutOfTheConnectedNodeGetsTheAdviceAboutVoters(t *testing.T) {
	const advice = "a majority of the voters"
	c := clientOfCluster(t)
	timeout := ask.Timeout(time.Second)
	err := c.ReadMetadataLog(t.Context(), func(inspect.Source) error { return timeout })
	if !errors.Is(err, timeout) || !strings.Contains(err.Error(), advice) {
		t.Errorf("reading the log: %v", err)
	}
	target := dialTarget{*c.seed.Load(), handshakeTimeout}
	err = c.withOne(t.Context(), target, func(context.Context, *client.Conn) error { return fmt.Errorf("broker 3: %w", timeout) })
	if !errors.Is(err, timeout) || strings.Contains(err.Error(), advice) {
		t.Errorf("asking another broker: %v", err)
	}
}
