package api

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol/server"
)

func (a *Admin) electLeaders(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.ElectLeadersRequest)
	return a.forward(req, time.Duration(body.TimeoutMillis)*time.Millisecond, nil)
}

func (a *Admin) alterPartitionReassignments(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.AlterPartitionAssignmentsRequest)
	return a.forward(req, time.Duration(body.TimeoutMillis)*time.Millisecond, nil)
}

func (a *Admin) listPartitionReassignments(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.ListPartitionReassignmentsRequest)
	return a.forward(req, time.Duration(body.TimeoutMillis)*time.Millisecond, nil)
}
