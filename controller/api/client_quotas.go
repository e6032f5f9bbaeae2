package api

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// lookupTimeout bounds the lookups of all host names in one request.
const lookupTimeout = 5 * time.Second

// alterClientQuotas refuses the quotas of hosts that do not resolve, which a decision cannot find
// out. The other entries go to the controller.
func (h *handlers) alterClientQuotas(c call) completion {
	return func(ctx context.Context) (kmsg.Response, error) {
		req := *c.body.(*kmsg.AlterClientQuotasRequest)
		var refused []kmsg.AlterClientQuotasResponseEntry
		refused, req.Entries = h.refuseUnknownHosts(ctx, req.Entries)
		deadline := c.received.Add(requestTimeout)
		pending := h.Controller.AlterClientQuotas(&req, c.caller.String(), deadline)
		resp, err := change(h, c, "client quotas altered", deadline, pending)(ctx)
		if err == nil { // otherwise the response has the error for every entry
			whole := resp.(*kmsg.AlterClientQuotasResponse)
			whole.Entries = append(whole.Entries, refused...)
		}
		return resp, err
	}
}

// refuseUnknownHosts returns the results of the entries whose host does not resolve, and the other entries.
func (h *handlers) refuseUnknownHosts(ctx context.Context, entries []kmsg.AlterClientQuotasRequestEntry) (
	refused []kmsg.AlterClientQuotasResponseEntry, rest []kmsg.AlterClientQuotasRequestEntry,
) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	for _, entry := range entries {
		host := hostToResolve(&entry)
		if host == "" || h.resolves(ctx, host) {
			rest = append(rest, entry)
			continue
		}
		err := protocol.Errorf(protocol.ErrInvalidRequest, "%s is not a valid IP or resolvable host.", host)
		refused = append(refused, kmsg.AlterClientQuotasResponseEntry{
			ErrorCode:    int16(protocol.CodeOf(err)),
			ErrorMessage: protocol.MessageOf(err),
			Entity:       []kmsg.AlterClientQuotasResponseEntryEntity{{Type: "ip", Name: &host}},
		})
	}
	return refused, rest
}

func (h *handlers) resolves(ctx context.Context, host string) bool {
	if ctx.Err() != nil {
		return false
	}
	_, err := h.LookupHost(ctx, host)
	return err == nil
}

// hostToResolve returns the host name for which an entry sets an IP quota, or "". Unlike in Kafka,
// the quota of a host that is gone can be removed, and does not stop the restore of a backup.
func hostToResolve(entry *kmsg.AlterClientQuotasRequestEntry) string {
	sets := slices.ContainsFunc(entry.Ops, func(op kmsg.AlterClientQuotasRequestEntryOp) bool { return !op.Remove })
	if !sets || wire.Restored.In(&entry.UnknownTags) || len(entry.Entity) != 1 {
		return ""
	}
	entity := entry.Entity[0]
	if entity.Type != "ip" || entity.Name == nil || strings.Trim(*entity.Name, "0123456789.") == "" {
		return "" // the decision checks IPv4 addresses
	}
	return *entity.Name
}
