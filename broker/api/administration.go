package api

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol/server"
)

func (a *Admin) addRaftVoter(_ context.Context, req *server.Request) server.Answer {
	timeout := time.Duration(req.Body.(*kmsg.AddRaftVoterRequest).TimeoutMillis) * time.Millisecond
	return a.forward(req, timeout, nil)
}
