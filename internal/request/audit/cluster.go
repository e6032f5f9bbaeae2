package audit

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
)

func (c *change) describeCluster(req kmsg.Request) {
	switch req := req.(type) {
	case *kmsg.AlterClientQuotasRequest:
		for _, entry := range req.Entries {
			c.describeQuota(entry)
		}
	case *kmsg.UpdateFeaturesRequest:
		for _, u := range req.FeatureUpdates {
			c.resources.add("%s=%d", u.Feature, u.MaxVersionLevel)
		}
	case *kmsg.AddRaftVoterRequest:
		c.resources.add("%d", req.VoterID)
	case *kmsg.RemoveRaftVoterRequest:
		c.resources.add("%d", req.VoterID)
	case *kmsg.UnregisterBrokerRequest:
		c.resources.add("%d", req.BrokerID)
	case *kmsg.UnregisterControllerRequest:
		c.resources.add("%d", req.ControllerID)
	}
}

func (c *change) describeQuota(entry kmsg.AlterClientQuotasRequestEntry) {
	var parts []string
	for _, e := range entry.Entity {
		parts = append(parts, e.Type+":"+textOr(e.Name, "<default>"))
	}
	entity := shorten(strings.Join(parts, " "))
	c.resources.add("%s", entity)
	if wire.Restored.In(&entry.UnknownTags) {
		c.details.add("%s from a backup", entity)
	}
	for _, op := range entry.Ops {
		if op.Remove {
			c.details.add("%s DELETE %s", entity, op.Key)
		} else {
			c.details.add("%s SET %s", entity, op.Key)
		}
	}
}
