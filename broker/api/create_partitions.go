package api

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol/server"
)

func (a *Admin) createPartitions(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.CreatePartitionsRequest)
	timeout := time.Duration(body.TimeoutMillis) * time.Millisecond
	return a.forward(req, timeout, nil)
}
