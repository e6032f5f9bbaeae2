package audit

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/mirrorgroups"
	"github.com/klamm/klamm/internal/request/calls"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/internal/wire/logreport"
)

// describeCall describes one of klamm's own requests. Its name stands in if nothing else is known.
func (c *change) describeCall(route *wire.Route, req kmsg.Request) {
	if !route.IsIn(req) || !calls.Permits(c.request, route) { // a denial has its own event
		return
	}
	if route == wire.ChangePositions {
		c.describeResolution(req)
		return
	}
	if route == wire.ReleaseLosses {
		c.describeRelease(req)
	}
	if c.resources.count == 0 {
		c.resources.add("%s", route.Name)
	}
}

// describeResolution describes only the choice of a side in a conflict, because a mirror copies positions all the time.
func (c *change) describeResolution(req kmsg.Request) {
	write, _ := mirrorgroups.WriteCall.Decode(req) // the response has the error
	for _, change := range write.Changes {
		if change.Action == mirrorgroups.Replace {
			c.resources.add("GROUP:%s %s set to the source's offset %d", change.Group, change.TopicPartition(), change.Offset)
		} else if change.Standing == mirrorgroups.Chosen {
			c.resources.add("GROUP:%s %s keeps its own offset", change.Group, change.TopicPartition())
		}
	}
}

func (c *change) describeRelease(req kmsg.Request) {
	release, _ := logreport.ReleaseCall.Decode(req) // the response has the error
	if d := release.Discard; d != nil {
		release.Paths = nil // the broker ignores them
		for _, offsets := range d.Ranges {
			c.resources.add("%s-%d discard damaged offsets %v", d.Topic, d.Partition, offsets)
		}
	}
	for _, path := range release.Paths {
		c.resources.add("acknowledge loss %s", path)
	}
	c.onResponse = func(resp kmsg.Response) {
		result, err := logreport.ReleaseCall.Read(resp)
		for _, loss := range result.Losses {
			c.details.add("%s", loss)
		}
		switch missing := len(release.Paths) - len(result.Losses); {
		case err != nil:
			c.addError(err)
		case missing > 0:
			c.addError(fmt.Errorf("%d of %d losses were not found", missing, len(release.Paths)))
		}
	}
}
