package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/protocol/server"
)

func (a *Admin) createACLs(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.CreateACLsRequest)
	for _, c := range body.Creations {
		f := auth.Filter{ResourceType: c.ResourceType, PatternType: c.ResourcePatternType, Operation: c.Operation, PermissionType: c.PermissionType}
		if f.HasUnknown() {
			return server.Answer{Close: auth.ErrUnknownElement}
		}
	}
	return a.forward(req, a.RequestTimeout, a.awaitChange)
}

func (a *Admin) deleteACLs(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.DeleteACLsRequest)
	for _, c := range body.Filters {
		f := auth.Filter{ResourceType: c.ResourceType, PatternType: c.ResourcePatternType, Operation: c.Operation, PermissionType: c.PermissionType}
		if f.HasUnknown() {
			return server.Answer{Close: auth.ErrUnknownElement}
		}
	}
	return a.forward(req, a.RequestTimeout, a.awaitChange)
}
