package admin

import (
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/klamm/klamm/internal/base/grammar"
)

// ReplicaDir is the log directory that a plan puts a replica into.
type ReplicaDir struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Broker    int32  `json:"broker"`
	From      string `json:"from,omitempty"` // empty for a new replica
	To        string `json:"to"`
	Bytes     int64  `json:"bytes"` // that the directory has yet to take
}

type brokerDir struct {
	broker int32
	path   string
}

// firstOnVolume returns the first of the log directories that share their free space with the given one.
func (d disks) firstOnVolume(dir LogDir) brokerDir {
	for _, other := range d.all[dir.Broker] {
		if other.volume().SharesVolume(dir.volume()) {
			return brokerDir{dir.Broker, other.Path}
		}
	}
	return brokerDir{dir.Broker, dir.Path}
}

// nameDirs adds to namedDirs the replicas that are not in the log directories that the entries name.
// It refuses a directory that cannot take them.
func (s *survey) nameDirs(entries []PlannedPartition) (risks []string, _ error) {
	located, incoming := make(map[int32]map[topicIndex]replicaDirs), make(map[brokerDir]int64)
	for id, dirs := range s.disks.all {
		located[id] = locate(dirs)
	}
	var unchecked problems
	for _, p := range entries {
		for i, name := range p.LogDirs {
			id := p.Replicas[i]
			at := located[id][p.key()]
			if name == anyDir || (at.current != "" && path.Clean(at.current) == resolveDir(s.disks.all[id], name) && at.future == "") {
				continue
			}
			if !s.isUp(id) {
				unchecked.add(p.key().String(), fmt.Errorf("broker %d is down, so its replica stays in whichever log directory it is", id))
				continue
			}
			dir, err := openDir(id, s.disks.all[id], name)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", p.key(), err)
			}
			d := ReplicaDir{Topic: p.Topic, Partition: p.Partition, Broker: id, From: at.current, To: dir.Path, Bytes: s.disks.sizes[p.key()]}
			switch dir.Path {
			case at.current:
				d.Bytes = 0 // the plan cancels a move to another directory
			case at.future:
				d.Bytes = max(0, d.Bytes-at.futureBytes)
			}
			volume := s.disks.firstOnVolume(dir)
			incoming[volume] += d.Bytes
			if need, room := incoming[volume], dir.usableBytes(); dir.TotalBytes > 0 && need > room {
				return nil, fmt.Errorf(`log directory %s of broker %d has room for %s, but would get at least %s; free some space, or name another directory or "any"`,
					dir.Path, id, grammar.FormatSize(room), grammar.FormatSize(need))
			}
			s.namedDirs = append(s.namedDirs, d)
		}
	}
	return unchecked.list(), nil
}

// dirPlans groups replicas by their target directories.
func dirPlans(replicas []ReplicaDir) (plans []*DirPlan) {
	for _, d := range replicas {
		i := slices.IndexFunc(plans, func(p *DirPlan) bool { return p.Broker == d.Broker && p.To == d.To })
		if i < 0 {
			i, plans = len(plans), append(plans, &DirPlan{Broker: d.Broker, To: d.To})
		}
		plans[i].Moves = append(plans[i].Moves, DirMove{Topic: d.Topic, Partition: d.Partition})
	}
	return plans
}

// announceDirs tells the brokers where to create their new replicas, so that these are copied only
// once. A broker remembers that, but responds with an error as long as it has no such replica (KIP-113).
func (c *Client) announceDirs(ctx context.Context, plan *Plan) {
	added := slices.DeleteFunc(slices.Clone(plan.Dirs), func(d ReplicaDir) bool { return d.From != "" })
	for _, p := range dirPlans(slices.Concat(plan.chosenDirs, added)) {
		// settleDirs moves a replica that is not in the directory that a file names, and reports a real error.
		_ = c.run(ctx, func(ctx context.Context) error { return c.startDirMoves(ctx, p) })
	}
}

// settleDirs moves the replicas that are not in their directories after the reassignments.
func (c *Client) settleDirs(ctx context.Context, plan *Plan, done Progress, report func(Progress)) error {
	for _, wanted := range dirPlans(plan.Dirs) {
		topics := make(map[string][]int32)
		for _, m := range wanted.Moves {
			topics[m.Topic] = append(topics[m.Topic], m.Partition)
		}
		left, err := c.PlanDirMove(ctx, wanted.Broker, topics, wanted.To)
		if err != nil {
			return err
		}
		err = c.MoveToDir(ctx, left, func(p Progress) {
			done.Waiting = fmt.Sprintf("broker %d has copied %s of %s to %s", left.Broker, grammar.FormatSize(p.Bytes), grammar.FormatSize(left.Bytes), left.To)
			if p.Waiting != "" {
				done.Waiting = p.Waiting
			}
			if report != nil {
				report(done)
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}
