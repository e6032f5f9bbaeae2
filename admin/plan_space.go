package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/cluster/balance"
	"github.com/klamm/klamm/protocol"
)

// disks is what the log directories of the running brokers hold.
type disks struct {
	sizes map[topicIndex]int64           // of each partition's largest replica
	held  map[int32]map[topicIndex]int64 // the size of each broker's replicas
	open  map[int32][]LogDir             // each broker's directories that are online and not cordoned
	all   map[int32][]LogDir
}

// readDisks fails unless all running brokers respond.
func (c *Client) readDisks(ctx context.Context, brokers []Broker) (disks, error) {
	running := slices.DeleteFunc(slices.Clone(brokers), func(b Broker) bool { return b.Fenced })
	usage, err := c.diskUsage(ctx, running, nil, c.cfg.Timeout)
	if err != nil {
		return disks{}, err
	}
	if len(usage.Problems) > 0 {
		return disks{}, errors.New(usage.Problems[0])
	}
	return disksOf(usage.Dirs), nil
}

func disksOf(dirs []LogDir) disks {
	d := disks{make(map[topicIndex]int64), make(map[int32]map[topicIndex]int64), make(map[int32][]LogDir), make(map[int32][]LogDir)}
	for _, dir := range dirs {
		d.all[dir.Broker] = append(d.all[dir.Broker], dir)
		if dir.Error == "" && !dir.Cordoned {
			d.open[dir.Broker] = append(d.open[dir.Broker], dir)
		}
		if d.held[dir.Broker] == nil {
			d.held[dir.Broker] = make(map[topicIndex]int64)
		}
		for _, r := range dir.Replicas {
			key := topicIndex{r.Topic, r.Partition}
			d.sizes[key], d.held[dir.Broker][key] = max(d.sizes[key], r.Bytes), max(d.held[dir.Broker][key], r.Bytes)
		}
	}
	return d
}

// accepts reports whether a broker is running, and has a directory for new replicas.
func (d disks) accepts(id int32) bool { return len(d.open[id]) > 0 }

// usableBytes returns how much a directory can take before its broker counts it as full.
func (dir LogDir) usableBytes() int64 { return dir.volume().UsableBytes() }

func (dir LogDir) volume() balance.Disk {
	return balance.Disk{TotalBytes: dir.TotalBytes, FreeBytes: dir.FreeBytes}
}

// volumes returns those of a broker's directories that can get new replicas.
func (d disks) volumes(id int32) (volumes []balance.Disk) {
	for _, dir := range d.open[id] {
		volumes = append(volumes, dir.volume())
	}
	return volumes
}

// space returns a broker's room after the reassignments in progress, or nil if it is unknown.
func (d disks) space(l *layout, id int32) *balance.Space {
	var pending int64
	for key, m := range l.moving {
		if slices.Contains(m.To, id) {
			pending += d.sizes[key] - d.held[id][key]
		}
	}
	return balance.SpaceOf(d.volumes(id), balance.ShortShare, pending)
}

// checkSpace refuses a plan that would fill a broker's disks, and warns if it leaves them short
// of space. The reassignments that are in progress already are no reason to refuse.
func (d disks) checkSpace(l *layout, plan *Plan) error {
	incoming, largest := make(map[int32]int64), make(map[int32]Move)
	for _, m := range plan.Moves {
		for _, id := range idsWithout(m.Added(), m.base) {
			if incoming[id] += m.Bytes; m.Bytes > largest[id].Bytes {
				largest[id] = m
			}
		}
	}
	for _, b := range plan.Brokers {
		space := d.space(l, b.ID)
		if space == nil || incoming[b.ID] == 0 {
			continue
		}
		const advice = "free some space, add a broker, or choose other brokers with klamm partition move"
		m, roomiest := largest[b.ID], balance.LargestReplica(d.volumes(b.ID))
		switch need := grammar.FormatSize(incoming[b.ID]); {
		case incoming[b.ID] > space.Usable:
			return fmt.Errorf("broker %d has room for %s, but the plan would copy %s to it, such as %s with %s; %s",
				b.ID, grammar.FormatSize(space.Usable), need, m.key(), grammar.FormatSize(m.Bytes), advice)
		case m.Bytes > roomiest:
			return fmt.Errorf("%s has %s, but no log directory of broker %d has room for more than %s; %s",
				m.key(), grammar.FormatSize(m.Bytes), b.ID, grammar.FormatSize(roomiest), advice)
		case incoming[b.ID] > space.Comfortable:
			plan.Risks = append(plan.Risks, fmt.Sprintf("broker %d gets %s, and will have less than an eighth of its disk space free", b.ID, need))
		}
	}
	return nil
}

// checkSeesAll refuses to plan if the brokers hold a topic that the metadata hides.
func (d disks) checkSeesAll(ctx context.Context, c *Client, l *layout) error {
	hidden := make(map[string]bool)
	for key := range d.sizes {
		if l.replicas(key) == nil {
			hidden[key.topic] = true
		}
	}
	for topic := range hidden { // or just deleted
		if _, err := c.topic(ctx, topic); errors.Is(err, protocol.ErrTopicAuthorizationFailed) {
			return fmt.Errorf("a plan needs Describe on all topics: %w", err)
		}
	}
	return nil
}
