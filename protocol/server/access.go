package server

import (
	"context"
	"net"
	"net/netip"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Rule authorizes a request. It either responds itself, or calls handle with the part of
// the request that the client is allowed to make.
type Rule func(ctx context.Context, req *Request, handle Handler) Answer

// Open is the rule of an API that every client may use.
func Open(ctx context.Context, req *Request, handle Handler) Answer { return handle(ctx, req) }

// Permissions answer for one client, where only the handler can find the resources that a
// request is about.
type Permissions interface {
	// Authorize reports whether the client may perform an operation, and logs a denial.
	Authorize(op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) bool
	// Allows is Authorize without the log, for filtering a listing.
	Allows(op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) bool
}

// Authorize asks the request's Permissions, if it has any.
func (r *Request) Authorize(op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) bool {
	return r.Permissions == nil || r.Permissions.Authorize(op, kind, name)
}

// Allows is Authorize without logging a denial.
func (r *Request) Allows(op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) bool {
	return r.Permissions == nil || r.Permissions.Allows(op, kind, name)
}

// Address returns the client's IP address, which is invalid unless the connection is TCP.
func (c *Conn) Address() netip.Addr {
	tcp, _ := c.RemoteAddr.(*net.TCPAddr)
	return tcp.AddrPort().Addr().Unmap()
}

// Serve passes a request through the API's rule, if it has one, to its handler.
func (api *API) Serve(ctx context.Context, req *Request) Answer {
	if api.Access == nil {
		return api.Handle(ctx, req)
	}
	return api.Access(ctx, req, api.Handle)
}

// Refresher is implemented by Permissions that keep the ACLs from the start of their request. A request
// that waits uses it to notice a revocation.
type Refresher interface {
	// Refresh switches to the current ACLs, and reports whether they may differ.
	Refresh() bool
}
