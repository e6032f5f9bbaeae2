//go:build integration

package operations

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cockroachdb/datadriven"

	"github.com/klamm/klamm/integration/internal/grouptest"
)

// groupSettings make epochs independent of timing, and keep silent members for a whole file.
func groupSettings() []string {
	settings := grouptest.Settings("share.coordinator.state.topic.num.partitions=2")
	for _, t := range grouptest.Types {
		settings = append(settings, fmt.Sprintf("group.%s.max.session.timeout.ms=600000", t), fmt.Sprintf("group.%s.session.timeout.ms=600000", t))
	}
	return settings
}

// join runs the directive of that name.
func (s *session) join(d *datadriven.TestData) {
	var groupType, group, id string
	d.ScanArgs(s.t, "type", &groupType)
	d.ScanArgs(s.t, "group", &group)
	d.ScanArgs(s.t, "id", &id)
	m := grouptest.New(s.node.World(), grouptest.Type(groupType), group, id, strings.Fields(d.Input)...)
	d.MaybeScanArgs(s.t, "instance", &m.InstanceID)
	d.MaybeScanArgs(s.t, "regex", &m.Regex)
	d.MaybeScanArgs(s.t, "assignor", &m.Assignor)
	m.Heartbeat()
	s.members = append(s.members, m)
}

// member runs the directives that name a member which has joined.
func (s *session) member(d *datadriven.TestData) error {
	var id, topic string
	d.ScanArgs(s.t, "id", &id)
	d.MaybeScanArgs(s.t, "topic", &topic)
	i := slices.IndexFunc(s.members, func(m *grouptest.Member) bool { return m.ID == id })
	if i < 0 {
		return fmt.Errorf("no member %q has joined", id)
	}
	switch m := s.members[i]; d.Cmd {
	case "settle":
		var count int
		d.ScanArgs(s.t, "count", &count)
		grouptest.Settle(count, slices.DeleteFunc(slices.Clone(s.members), func(other *grouptest.Member) bool { return other.Group != m.Group })...)
	case "commit":
		var offset int64
		d.ScanArgs(s.t, "offset", &offset)
		m.Commit(topic, offset)
	case "accept":
		var count int
		d.ScanArgs(s.t, "count", &count)
		for acquired := 0; acquired < count; {
			acquired += len(m.Acquire(topic))
		}
		m.Acknowledge(topic, 0, slices.Repeat([]grouptest.AcknowledgeType{grouptest.Accept}, count)...)
	case "leave":
		m.Leave()
		s.members = slices.Delete(s.members, i, i+1)
	}
	return nil
}
