package admin

import (
	"cmp"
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
	usage, err := c.diskUsage(ctx, unfenced(brokers), nil, c.neededBroker)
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
	return balance.Disk{Path: dir.Path, TotalBytes: dir.TotalBytes, FreeBytes: dir.FreeBytes, Logs: len(dir.Replicas), Device: dir.device}
}

// volumes returns those of a broker's directories that can get new replicas, as they will be after
// the reassignments in progress.
func (d disks) volumes(l *layout, id int32) (volumes []balance.Disk) {
	for _, dir := range d.open[id] {
		volumes = append(volumes, dir.volume())
	}
	located := locate(d.all[id])
	for key, m := range l.moving {
		if slices.Contains(m.To, id) {
			balance.Place(volumes, located[key].current, d.sizes[key]-d.held[id][key], balance.ShortShare)
		}
	}
	return volumes
}

// space returns a broker's room after the reassignments in progress, or nil if it is unknown.
func (d disks) space(l *layout, id int32) *balance.Space {
	return balance.SpaceOf(d.volumes(l, id), balance.ShortShare)
}

// placeCopies chooses the log directory of each new replica. It refuses a plan that would fill a disk, and warns
// if it leaves one short of space. The reassignments that are in progress already are no reason to refuse.
func (d disks) placeCopies(l *layout, plan *Plan) error {
	incoming := make(map[int32][]Move)
	for _, m := range plan.Moves {
		for _, id := range idsWithout(m.Added(), m.base) {
			incoming[id] = append(incoming[id], m)
		}
	}
	for _, b := range plan.Brokers {
		if err := plan.placeCopiesOn(b.ID, d.volumes(l, b.ID), incoming[b.ID]); err != nil {
			return fmt.Errorf("%w; free some space, add a broker, or choose other brokers with klamm partition move", err)
		}
	}
	return nil
}

// placeCopiesOn is placeCopies for one broker. The largest replica chooses first.
func (p *Plan) placeCopiesOn(id int32, volumes []balance.Disk, moves []Move) error {
	slices.SortStableFunc(moves, func(a, b Move) int { return cmp.Compare(b.Bytes, a.Bytes) })
	var total int64
	for _, m := range moves {
		total += m.Bytes
	}
	space, need := balance.SpaceOf(volumes, balance.ShortShare), grammar.FormatSize(total)
	if space == nil || total == 0 {
		return nil
	}
	if total > space.Usable {
		return fmt.Errorf("broker %d has room for %s, but the plan would copy %s to it, such as %s with %s",
			id, grammar.FormatSize(space.Usable), need, moves[0].key(), grammar.FormatSize(moves[0].Bytes))
	}
	before := slices.Clone(volumes)
	moves = p.reserveNamedDirs(id, volumes, moves)
	sizes := make([]int64, len(moves))
	for i, m := range moves {
		sizes[i] = m.Bytes
	}
	paths := balance.PlaceAll(volumes, sizes, balance.ShortShare)
	for i, m := range moves {
		if i == len(paths) {
			return fmt.Errorf("%s has %s, but no log directory of broker %d has room for it; the plan copies %s to that broker",
				m.key(), grammar.FormatSize(m.Bytes), id, need)
		}
		if len(volumes) > 1 {
			p.chosenDirs = append(p.chosenDirs, ReplicaDir{Topic: m.Topic, Partition: m.Partition, Broker: id, To: paths[i]})
		}
	}
	leavesShort := total > space.Comfortable
	for i, v := range volumes {
		leavesShort = leavesShort || (v.FreeBytes < before[i].FreeBytes && v.ComfortableBytes(balance.ShortShare) < 0)
	}
	if leavesShort {
		p.Risks = append(p.Risks, fmt.Sprintf("broker %d gets %s, and will have less than an eighth of its disk space free", id, need))
	}
	return nil
}

// reserveNamedDirs takes the replicas whose directories a plan file names from the free space of a
// broker's volumes. It returns the moves that still need a directory.
func (p *Plan) reserveNamedDirs(id int32, volumes []balance.Disk, moves []Move) []Move {
	isNamed := make(map[topicIndex]bool)
	for _, d := range p.Dirs {
		if d.Broker == id {
			balance.Place(volumes, d.To, d.Bytes, balance.ShortShare)
			isNamed[topicIndex{d.Topic, d.Partition}] = true
		}
	}
	return slices.DeleteFunc(moves, func(m Move) bool { return isNamed[m.key()] })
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
