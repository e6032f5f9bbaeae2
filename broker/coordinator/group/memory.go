package group

import (
	"iter"
	"maps"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/statelimit"
	"github.com/klamm/klamm/internal/wire/explain"
)

// Estimated heap bytes of each object, without its strings.
const (
	groupOverhead    = 1536
	memberOverhead   = 768
	protocolOverhead = 128
	offsetOverhead   = 192
	pendingOverhead  = 320 // of an offset in an open transaction
	topicOverhead    = 704 // the smallest map of offsets

	modernGroupOverhead = 2560
	nameOverhead        = 64  // of a subscribed topic or a tag, with its place in an index
	heldOverhead        = 128 // of a unit in a member's assignment, with its place in an index
	targetOverhead      = 48  // of a unit in the target assignment
	eventOverhead       = 256
)

// Memory limits the state of all groups on a broker. Its machines share it.
//
// New groups are refused once three quarters are used, and one group may use a
// quarter. So a client that creates groups, or grows one, leaves room for the other
// existing groups. Small existing groups may exceed the limit by an eighth, because
// several large ones can fill it. Requests that add no state are always served, and a partition is
// always loaded in full.
type Memory = statelimit.Memory

// NewMemory returns a limit of the given number of bytes.
func NewMemory(limit int64) *Memory { return statelimit.New(limit) }

// charge records that the group has grown, or shrunk if bytes is negative.
func (g *group) charge(bytes int) {
	g.bytes += bytes
	g.peak = max(g.peak, peak(g.bytes))
	g.memory.Add(int64(bytes))
}

// chargeAssignment replaces the charge for the members' assignments.
func (g *group) chargeAssignment(bytes int) {
	g.charge(bytes - g.assignmentBytes)
	g.assignmentBytes = bytes
}

// mayGrow reports whether the named group, which need not exist, may grow by bytes.
func (m *Machine) mayGrow(name string, bytes int) bool {
	if bytes <= 0 {
		return true
	}
	memory, g, own := m.cfg.Memory, m.find(name), bytes
	if g != nil {
		own += m.sizeOf(name, g)
	}
	if memory.Admits(int64(bytes), g == nil) && int64(own) <= memory.Limit()/4 {
		return true
	}
	if g != nil && memory.AdmitsModest(name, int64(bytes), int64(own)) {
		return true
	}
	memory.Refuse()
	m.log.Warn().Str("group", name).Int("group_bytes", own).EmbedObject(memory).
		Msg("refused a group request at the memory limit for groups; delete unused groups or give the broker more memory")
	return false
}

func (m *Machine) sizeOf(name string, g anyGroup) int {
	return g.size() + m.offsets.bytes(name) + m.pending.bytes[name]
}

var _ coordinator.Sizer = (*Machine)(nil)

// Sizes implements coordinator.Sizer.
func (m *Machine) Sizes() iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		for name, g := range m.all() {
			if !yield(name, int64(m.sizeOf(name, g))) {
				return
			}
		}
	}
}

// MakeRoom removes what no client will miss: expired offsets, groups without members, offsets or
// share state, and the histories of groups without members. The reply is nil.
type MakeRoom struct{}

func (t *turn) makeRoom(to coordinator.Token) {
	if t.cfg.Memory.Crowded() {
		t.expireOffsets(t.names(), func(g anyGroup) bool {
			if modern, ok := g.(*modernGroup); ok && modern.kind == Share {
				return len(modern.members) == 0 && len(modern.shareTopics()) == 0
			}
			return g.mayExpire()
		})
		for name := range t.histories {
			if g := t.find(name); g == nil || g.summary().members == 0 {
				t.dropHistory(name)
			}
		}
	}
	t.out = replyLast(t.out, to)
}

// replyLast adds a reply to the last of a chain of outcomes.
func replyLast(o coordinator.Outcome, to coordinator.Token) coordinator.Outcome {
	if rest := o.Then; rest != nil {
		o.Then = func(err error) coordinator.Outcome { return replyLast(rest(err), to) }
	} else {
		o.Replies = append(o.Replies, coordinator.Reply{To: to, Immediate: true})
	}
	return o
}

// peak is the most that a group was charged since its maps were built. A map never shrinks, so a
// group that has lost its members would keep memory that is no longer charged.
type peak int

// halved reports whether the maps should be built again, now that the group is charged bytes.
func (p *peak) halved(bytes int) bool {
	const slack = 4 << 10
	if *p = max(*p, peak(bytes)); int(*p) <= 2*bytes+slack {
		return false
	}
	*p = peak(bytes)
	return true
}

func rebuild[M ~map[K]V, K comparable, V any](m *M) { *m = maps.Collect(maps.All(*m)) }

func (g *group) maybeShrink() {
	if g.peak.halved(g.bytes) {
		g.members = append([]*member(nil), g.members...)
		rebuild(&g.byID)
		rebuild(&g.static)
		rebuild(&g.pendingJoin)
		rebuild(&g.pendingSync)
		rebuild(&g.supported)
	}
}

func (g *modernGroup) maybeShrink() {
	if g.peak.halved(g.bytes) {
		rebuild(&g.targets)
		rebuild(&g.members)
		rebuild(&g.static)
		rebuild(&g.topics)
		rebuild(&g.patterns)
		rebuild(&g.owners)
		rebuild(&g.hosted)
		rebuild(&g.matches)
	}
}

var _ coordinator.Releaser = (*Machine)(nil)

// Release implements coordinator.Releaser.
func (m *Machine) Release() {
	for name := range m.groups {
		m.removeGroup(name)
	}
	for name := range m.modern {
		m.removeModern(name)
	}
	for name := range m.histories {
		m.dropHistory(name)
	}
	m.offsets.release()
	m.pending.release()
}

// offsetSize includes the key, because deleting a group builds a tombstone for
// each of its offsets.
func offsetSize(group, topic, metadata string) int {
	return offsetOverhead + len(group) + len(topic) + len(metadata)
}

func pendingSize(group, topic, metadata string) int {
	return pendingOverhead + offsetSize(group, topic, metadata)
}

// memberSize is the size of a member, or of a pending member ID, and its timer.
func memberSize(group, id string) int { return memberOverhead + len(group) + 3*len(id) }

func protocolsSize(protocols []kmsg.JoinGroupRequestProtocol) int {
	size := 0
	for _, p := range protocols {
		size += protocolOverhead + len(p.Name) + len(p.Metadata)
	}
	return size
}

func (g *group) size() int { return g.bytes }

func (g *modernGroup) size() int { return g.bytes }

func namesSize(names []string) (size int) {
	for _, name := range names {
		size += nameOverhead + len(name)
	}
	return size
}

func (s *subscription) size() int {
	size := namesSize(s.topics) + len(orEmpty(s.instance)) + len(orEmpty(s.rack)) + len(s.clientID) + 2*len(s.pattern) + len(s.process)
	for _, tag := range s.tags {
		size += nameOverhead + len(tag.Key) + len(tag.Value)
	}
	if s.endpoint != nil {
		size += len(s.endpoint.Host)
	}
	if s.classic != nil {
		size += protocolsSize(joinProtocols(s.classic))
	}
	return size
}

func shareTopicSize(name string, partitions int) int {
	return 2*nameOverhead + len(name) + 4*partitions
}

// topologySize estimates a decoded topology with its indexes from its encoded size.
func topologySize(encoded int) int { return 8 * encoded }

func taskOffsetsSize(lists ...[]kmsg.TaskOffset) (size int) {
	for _, offsets := range lists {
		for _, o := range offsets {
			size += nameOverhead + len(o.SubtopologyID)
		}
	}
	return size
}

func historySize(rebalances []explain.Rebalance) (size int) {
	for _, r := range rebalances {
		for _, e := range r.Events {
			size += eventOverhead + len(e.Detail)
			if e.Member != nil {
				size += len(e.Member.ID) + len(e.Member.InstanceID) + len(e.Member.ClientID)
			}
		}
	}
	return size
}
