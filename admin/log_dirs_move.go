package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/wait"
)

// DirPlan is a plan to move replicas into one log directory of their broker (KIP-113).
type DirPlan struct {
	Broker int32     `json:"broker"`
	To     string    `json:"to"`
	Moves  []DirMove `json:"moves"`
	Bytes  int64     `json:"bytes"` // to copy
}

// DirMove is the move of one replica. If From is the plan's target, the replica is on its way
// to another directory, and the plan cancels that.
type DirMove struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	From      string `json:"from"`
	Bytes     int64  `json:"bytes"` // to copy
}

// replicaDirs says where the log of a replica is, and where the copy that will replace it is.
type replicaDirs struct {
	current, future    string
	bytes, futureBytes int64
}

func locate(dirs []LogDir) map[topicIndex]replicaDirs {
	located := make(map[topicIndex]replicaDirs)
	for _, dir := range dirs {
		for _, r := range dir.Replicas {
			key := topicIndex{r.Topic, r.Partition}
			at := located[key]
			if r.Future {
				at.future, at.futureBytes = dir.Path, r.Bytes
			} else {
				at.current, at.bytes = dir.Path, r.Bytes
			}
			located[key] = at
		}
	}
	return located
}

// PlanDirMove plans to move a broker's replicas of the given topics into one of its log
// directories. The topics map to their partitions, or to nil for all that the broker has. It
// changes nothing.
func (c *Client) PlanDirMove(ctx context.Context, broker int32, topics map[string][]int32, to string) (*DirPlan, error) {
	return call(ctx, c, func(ctx context.Context) (*DirPlan, error) {
		brokers, err := c.brokers(ctx)
		if err != nil {
			return nil, err
		}
		i := slices.IndexFunc(brokers, func(b Broker) bool { return b.ID == broker })
		if i < 0 {
			return nil, errNoBroker(broker)
		}
		dirs, _, err := logDirs(ctx, brokers[i], c.neededBroker(broker), nil)
		if err != nil {
			return nil, fmt.Errorf("broker %d: %w", broker, err)
		}
		return newDirPlan(broker, dirs, topics, to)
	})
}

func newDirPlan(broker int32, dirs []LogDir, topics map[string][]int32, to string) (*DirPlan, error) {
	target, err := openDir(broker, dirs, to)
	if err != nil {
		return nil, err
	}
	plan, located := &DirPlan{Broker: broker, To: target.Path, Moves: []DirMove{}}, locate(dirs)
	found, incoming := make(map[string][]int32), int64(0)
	for _, key := range slices.SortedFunc(maps.Keys(located), topicIndex.compare) {
		at := located[key]
		if at.future == plan.To { // also if it is not a part of this plan
			incoming += max(0, at.bytes-at.futureBytes)
		}
		if len(topics) == 0 || !selects(topics, key) || at.current == "" {
			continue
		}
		found[key.topic] = append(found[key.topic], key.partition)
		m := DirMove{Topic: key.topic, Partition: key.partition, From: at.current}
		if at.current != plan.To {
			m.Bytes = at.bytes
		} else if at.future == "" {
			continue
		}
		if at.future != plan.To {
			incoming += m.Bytes
		}
		plan.Moves, plan.Bytes = append(plan.Moves, m), plan.Bytes+m.Bytes
	}
	for _, topic := range slices.Sorted(maps.Keys(topics)) {
		if missing := idsWithout(topics[topic], found[topic]); len(missing) > 0 {
			topic = topicIndex{topic, missing[0]}.String()
		} else if len(found[topic]) > 0 {
			continue
		}
		return nil, fmt.Errorf("broker %d has no online replica of %q; klamm broker disk list %[1]d --replicas shows those that it has", broker, topic)
	}
	if room := target.usableBytes(); plan.Bytes > 0 && target.TotalBytes > 0 && incoming > room {
		return nil, fmt.Errorf("log directory %s of broker %d has room for %s, but would get %s; free some space, or move fewer replicas",
			plan.To, broker, grammar.FormatSize(room), grammar.FormatSize(incoming))
	}
	return plan, nil
}

// resolveDir returns the clean path of a log directory. A broker reports a relative entry of
// log.dirs as an absolute path, so a relative name stands for the only path that ends with it.
func resolveDir(dirs []LogDir, name string) string {
	name = path.Clean(name)
	var matches []string
	for _, dir := range dirs {
		clean := path.Clean(dir.Path)
		if clean == name || (path.IsAbs(clean) && !path.IsAbs(name) && strings.HasSuffix(clean, "/"+name)) {
			matches = append(matches, clean)
		}
	}
	if len(matches) == 1 {
		return matches[0]
	}
	return name
}

// openDir finds a directory that takes replicas.
func openDir(broker int32, dirs []LogDir, name string) (LogDir, error) {
	wanted := resolveDir(dirs, name)
	var paths []string
	for _, dir := range dirs {
		paths = append(paths, dir.Path)
		switch {
		case path.Clean(dir.Path) != wanted:
		case dir.Error != "":
			return dir, fmt.Errorf("log directory %s of broker %d is offline: %s", dir.Path, broker, dir.Error)
		case dir.Cordoned:
			return dir, fmt.Errorf("log directory %s of broker %d is cordoned; remove it from cordoned.log.dirs first", dir.Path, broker)
		default:
			return dir, nil
		}
	}
	return LogDir{}, fmt.Errorf("broker %d has no log directory %q; it has %s", broker, name, strings.Join(paths, ", "))
}

// abandonedAfter is the number of polls in a row after which a replica that is neither in the
// target directory nor on its way there counts as failed. One poll can fall into the swap.
const abandonedAfter = 6

// MoveToDir starts the moves of a plan, and waits until they are complete. The client's timeout
// applies to each request, not to the wait. If ctx ends, the moves go on. onProgress may be nil.
func (c *Client) MoveToDir(ctx context.Context, plan *DirPlan, onProgress func(Progress)) error {
	if len(plan.Moves) == 0 {
		return nil
	}
	if err := c.run(ctx, func(ctx context.Context) error { return c.startDirMoves(ctx, plan) }); err != nil {
		return err
	}
	var progress Progress
	for stalled := 0; ; {
		dirs, _, err := logDirs(ctx, Broker{ID: plan.Broker}, c.neededBroker(plan.Broker), nil)
		if isDenial(err) {
			return err
		}
		var idle error
		if err != nil {
			progress.Waiting = fmt.Sprintf("broker %d does not respond: %v", plan.Broker, err)
		} else if progress, idle = plan.progress(locate(dirs)); progress.Moves == len(plan.Moves) {
			return nil
		}
		stalled++
		if idle == nil {
			stalled = 0
		} else if stalled >= abandonedAfter {
			return idle
		}
		if onProgress != nil && ctx.Err() == nil {
			onProgress(progress)
		}
		if !wait.Sleep(ctx, progressInterval) {
			return errors.New("interrupted; the moves continue, and klamm broker disk list --replicas shows them")
		}
	}
}

func (c *Client) startDirMoves(ctx context.Context, plan *DirPlan) error {
	var partitions kadm.TopicsSet
	for _, m := range plan.Moves {
		partitions.Add(m.Topic, m.Partition)
	}
	results, err := c.adm.AlterBrokerReplicaLogDirs(ctx, plan.Broker, kadm.AlterReplicaLogDirsReq{plan.To: partitions})
	for _, r := range results.Sorted() {
		err = cmp.Or(err, about("partition", topicIndex{r.Topic, r.Partition}.String(), r.Err))
	}
	return err
}

// progress also returns an error for a replica that has not arrived, and is not on its way.
func (plan *DirPlan) progress(located map[topicIndex]replicaDirs) (p Progress, idle error) {
	for _, m := range plan.Moves {
		key := topicIndex{m.Topic, m.Partition}
		switch at := located[key]; {
		case at.current == plan.To && at.future == "":
			p.Moves, p.Bytes = p.Moves+1, p.Bytes+m.Bytes
		case at.future == plan.To:
			p.Bytes += min(at.futureBytes, m.Bytes)
		default:
			idle = fmt.Errorf("%s is not moving to %s: the move was cancelled or has failed, or the replica is gone; see klamm cluster health and the log of broker %d", key, plan.To, plan.Broker)
		}
	}
	return p, idle
}
