package api

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol/server"
)

// electLeaders has the controller elect leaders.
func (a *Admin) electLeaders(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.ElectLeadersRequest)
	return a.forward(req, time.Duration(body.TimeoutMillis)*time.Millisecond, nil)
}

// alterPartitionReassignments has the controller move partitions.
func (a *Admin) alterPartitionReassignments(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.AlterPartitionAssignmentsRequest)
	return a.forward(req, time.Duration(body.TimeoutMillis)*time.Millisecond, nil)
}

// listPartitionReassignments has the controller tell what is on its way.
func (a *Admin) listPartitionReassignments(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.ListPartitionReassignmentsRequest)
	return a.forward(req, time.Duration(body.TimeoutMillis)*time.Millisecond, nil)
}
