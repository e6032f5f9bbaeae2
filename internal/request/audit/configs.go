package audit

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

func (c *change) describeConfigs(req kmsg.Request) {
	switch req := req.(type) {
	case *kmsg.AlterConfigsRequest:
		if c.onBroker {
			c.onResponse = c.describeRefusedConfigs
			return
		}
		for _, res := range req.Resources {
			c.resources.add("%s:%s", res.ResourceType, res.ResourceName)
			for _, entry := range res.Configs {
				c.details.add("%s:%s SET %s", res.ResourceType, res.ResourceName, entry.Name)
			}
		}
	case *kmsg.IncrementalAlterConfigsRequest:
		if c.onBroker {
			c.onResponse = c.describeRefusedConfigs
		}
		for _, res := range req.Resources {
			// A broker changes its log levels itself, and forwards the rest.
			if !c.onBroker || int8(res.ResourceType) == metadata.ResourceBrokerLogger {
				c.describeConfigResource(res)
			}
		}
	}
}

func (c *change) describeConfigResource(res kmsg.IncrementalAlterConfigsRequestResource) {
	if text, ok := wire.Mirror.Lookup(&res.UnknownTags); ok {
		c.describeMirror(res.ResourceName, text)
	}
	if wire.Origin.In(&res.UnknownTags) {
		c.resources.add("%s:%s restore", res.ResourceType, res.ResourceName)
		c.describeOrigin(res.ResourceName, &res.UnknownTags)
	}
	for _, entry := range res.Configs {
		c.resources.add("%s:%s %s", res.ResourceType, res.ResourceName, entry.Name)
		c.details.add("%s:%s %s %s", res.ResourceType, res.ResourceName, entry.Op, entry.Name)
	}
}

// describeRefusedConfigs adds the failed changes of broker configs. The broker validates those, and
// does not forward what it refuses.
func (c *change) describeRefusedConfigs(resp kmsg.Response) {
	add := func(kind kmsg.ConfigResourceType, name string, code int16) {
		if kind == kmsg.ConfigResourceTypeBroker && code != 0 {
			c.resources.add("%s:%s", kind, name)
		}
	}
	switch resp := resp.(type) {
	case *kmsg.AlterConfigsResponse:
		for _, res := range resp.Resources {
			add(res.ResourceType, res.ResourceName, res.ErrorCode)
		}
	case *kmsg.IncrementalAlterConfigsResponse:
		for _, res := range resp.Resources {
			add(res.ResourceType, res.ResourceName, res.ErrorCode)
		}
	}
}

func (c *change) describeMirror(name string, text []byte) {
	mirror, _ := mirrorstate.DecodeChange(text) // the response has the error
	before := c.resources.count
	if r := cmp.Or(mirror.BeginRecopy, mirror.EndRecopy); r != nil {
		c.resources.add("MIRROR:%s new copy of topic %s", name, r.Topic)
	}
	for _, group := range slices.Sorted(maps.Keys(mirror.GroupConfigs)) {
		c.resources.add("MIRROR:%s configs of group %s", name, group)
	}
	if mirror.Problems != nil {
		c.resources.add("MIRROR:%s problems recorded", name)
	}
	if action := mirror.Action(); action != "" || (len(mirror.TopicChanges) == 0 && c.resources.count == before) {
		c.resources.add("MIRROR:%s %s", name, cmp.Or(action, "unchanged"))
	}
	for _, t := range mirror.TopicChanges {
		c.resources.add("MIRROR:%s topic id %s %s", name, t.ID, cmp.Or(string(t.State), "updated"))
		id, _ := protocol.ParseUUID(t.ID) // no topic has an invalid one
		c.describeTopicID(id)
		if t.FailingOver {
			c.details.add("%s failover", c.topicName(id))
		}
		for _, note := range t.Notes {
			if note.Text == "" {
				c.details.add("%s-%d remove the note %s", c.topicName(id), note.Partition, note.Note)
			}
		}
	}
}
