package api

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A log line lists at most maxLogged objects, each with at most maxLoggedName bytes.
const (
	maxLogged     = 20
	maxLoggedName = 300
)

// changed logs a change that a client made, with the objects that it affected.
func (h *handlers) changed(c call, what string, resp kmsg.Response) {
	var changed objects
	changed.addTopics(resp)
	changed.addSettings(c.body, resp)
	h.Log.Info().Str("principal", c.caller.principal).Stringer("address", c.caller.address).Str("client_id", c.caller.clientID).
		Strs("resources", changed.names).Int("resource_count", changed.count).Msg(what)
}

// objects collects the names of the objects that a request changed.
type objects struct {
	names []string
	count int
}

func (o *objects) add(code int16, format string, args ...any) {
	if code != 0 {
		return
	}
	if o.count++; o.count <= maxLogged {
		name := fmt.Sprintf(format, args...)
		o.names = append(o.names, strings.ToValidUTF8(name[:min(len(name), maxLoggedName)], ""))
	}
}

func (o *objects) addTopics(resp kmsg.Response) {
	switch resp := resp.(type) {
	case *kmsg.CreateTopicsResponse:
		for _, t := range resp.Topics {
			o.add(t.ErrorCode, "%s", t.Topic)
		}
	case *kmsg.CreatePartitionsResponse:
		for _, t := range resp.Topics {
			o.add(t.ErrorCode, "%s", t.Topic)
		}
	case *kmsg.DeleteTopicsResponse:
		for _, t := range resp.Topics {
			o.add(t.ErrorCode, "%s", nameOrDefault(t.Topic))
		}
	case *kmsg.ElectLeadersResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				o.add(p.ErrorCode, "%s-%d", t.Topic, p.Partition)
			}
		}
	case *kmsg.AlterPartitionAssignmentsResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				o.add(p.ErrorCode, "%s-%d", t.Topic, p.Partition)
			}
		}
	}
}

func (o *objects) addSettings(req kmsg.Request, resp kmsg.Response) {
	switch resp := resp.(type) {
	case *kmsg.AlterConfigsResponse:
		for _, r := range resp.Resources {
			o.add(r.ErrorCode, "%s:%s", r.ResourceType, nameOrDefault(&r.ResourceName))
		}
	case *kmsg.IncrementalAlterConfigsResponse:
		for _, r := range resp.Resources {
			o.add(r.ErrorCode, "%s:%s", r.ResourceType, nameOrDefault(&r.ResourceName))
		}
	case *kmsg.AlterUserSCRAMCredentialsResponse:
		for _, r := range resp.Results {
			o.add(r.ErrorCode, "%s", r.User)
		}
	case *kmsg.AlterClientQuotasResponse:
		for _, entry := range resp.Entries {
			for _, e := range entry.Entity {
				o.add(entry.ErrorCode, "%s:%s", e.Type, nameOrDefault(e.Name))
			}
		}
	case *kmsg.UpdateFeaturesResponse:
		for _, u := range req.(*kmsg.UpdateFeaturesRequest).FeatureUpdates {
			o.add(resp.ErrorCode, "%s=%d", u.Feature, u.MaxVersionLevel)
		}
	case *kmsg.CreateACLsResponse:
		for i, acl := range req.(*kmsg.CreateACLsRequest).Creations {
			o.add(resp.Results[i].ErrorCode, "%s:%s", acl.ResourceType, acl.ResourceName)
		}
	case *kmsg.DeleteACLsResponse:
		for _, r := range resp.Results {
			for _, acl := range r.MatchingACLs {
				o.add(acl.ErrorCode, "%s:%s", acl.ResourceType, acl.ResourceName)
			}
		}
	}
}

func nameOrDefault(name *string) string {
	if name == nil || *name == "" {
		return "<default>"
	}
	return *name
}
