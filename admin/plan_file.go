package admin

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/klamm/klamm/internal/base/textfile"
	"github.com/klamm/klamm/protocol"
)

// PlanFile is a saved plan. It is the JSON of kafka-reassign-partitions, with further fields that
// say what the plan was made from. Kafka's tool ignores these, and its files lack them.
type PlanFile struct {
	Version   int    `json:"version"`
	ClusterID string `json:"cluster_id,omitempty"`
	// Decommission are the brokers that the plan empties and removes.
	Decommission []int32            `json:"decommission,omitempty"`
	Partitions   []PlannedPartition `json:"partitions,omitempty"`
}

// PlannedPartition is where the replicas of a partition should be.
type PlannedPartition struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	From      []int32 `json:"from,omitempty"`
	Replicas  []int32 `json:"replicas"` // the preferred leader first
	// LogDirs has a path or "any" for each of Replicas, and FromLogDirs for each of From. Both may be empty.
	LogDirs     []string `json:"log_dirs,omitempty"`
	FromLogDirs []string `json:"from_log_dirs,omitempty"`
	// MovingTo is the target of another reassignment that was in progress.
	MovingTo []int32 `json:"moving_to,omitempty"`
	TopicID  string  `json:"topic_id,omitempty"`
}

// anyDir leaves the choice of a log directory to the broker.
const anyDir = "any"

func (p PlannedPartition) key() topicIndex { return topicIndex{p.Topic, p.Partition} }

// File returns the plan in the form in which it is saved. The plan must come from this package.
func (p *Plan) File() *PlanFile {
	entries := make(map[topicIndex]*PlannedPartition)
	for _, m := range p.Moves {
		entry := &PlannedPartition{Topic: m.Topic, Partition: m.Partition, From: m.From, Replicas: m.To}
		if m.InProgress && !slices.Equal(m.base, m.To) {
			entry.MovingTo = m.base
		}
		entries[m.key()] = entry
	}
	for _, d := range p.Dirs {
		key := topicIndex{d.Topic, d.Partition}
		replicas := p.layout.replicas(key)
		if entries[key] == nil {
			entries[key] = &PlannedPartition{Topic: d.Topic, Partition: d.Partition, From: replicas, Replicas: replicas}
		}
		entry := entries[key]
		entry.LogDirs = withDir(entry.LogDirs, entry.Replicas, d.Broker, d.To)
		entry.FromLogDirs = withDir(entry.FromLogDirs, entry.From, d.Broker, d.From)
	}
	file := &PlanFile{Version: 1, ClusterID: p.layout.clusterID, Decommission: p.Leaving}
	for _, key := range slices.SortedFunc(maps.Keys(entries), topicIndex.compare) {
		entries[key].TopicID = p.layout.topicIDs[key.topic]
		file.Partitions = append(file.Partitions, *entries[key])
	}
	return file
}

// withDir sets a broker's entry in a list of log directories, if it is among the replicas.
func withDir(dirs []string, replicas []int32, broker int32, path string) []string {
	i := slices.Index(replicas, broker)
	if i < 0 || path == "" {
		return dirs
	}
	if dirs == nil {
		dirs = slices.Repeat([]string{anyDir}, len(replicas))
	}
	dirs[i] = path
	return dirs
}

// Reversed returns the plan that moves the replicas back. It decommissions no broker.
func (f *PlanFile) Reversed() (*PlanFile, error) {
	back := &PlanFile{Version: 1, ClusterID: f.ClusterID}
	for _, p := range f.Partitions {
		if len(p.From) == 0 {
			return nil, fmt.Errorf(`%s has no "from", so the file does not say where it was; a file of Kafka's tool has none`, p.key())
		}
		back.Partitions = append(back.Partitions, PlannedPartition{
			Topic: p.Topic, Partition: p.Partition, TopicID: p.TopicID, From: p.Replicas, Replicas: p.From, LogDirs: p.FromLogDirs, FromLogDirs: p.LogDirs,
		})
	}
	return back, nil
}

// Write writes the file with a line for each partition, so that it can be reviewed and edited.
func (f *PlanFile) Write(w io.Writer) error {
	head, err := json.Marshal(PlanFile{Version: f.Version, ClusterID: f.ClusterID, Decommission: f.Decommission})
	if err != nil {
		return err
	}
	var lines []string
	for _, p := range f.Partitions {
		line, err := json.Marshal(p)
		if err != nil {
			return err
		}
		lines = append(lines, "\n  "+string(line))
	}
	_, err = fmt.Fprintf(w, "%s,\"partitions\":[%s\n]}\n", strings.TrimSuffix(string(head), "}"), strings.Join(lines, ","))
	return err
}

// ReadPlanFile reads what PlanFile.Write writes, or a file for kafka-reassign-partitions --execute.
// It refuses unknown fields, because a plan would not do what they ask for.
func ReadPlanFile(r io.Reader) (*PlanFile, error) {
	text, err := textfile.Read(r, maxFileBytes)
	if err != nil {
		return nil, err
	}
	if strings.HasPrefix(strings.TrimSpace(text), "Current partition replica assignment") {
		return nil, errors.New("this is the whole output of kafka-reassign-partitions; keep only the line of JSON that you want to apply")
	}
	// The pointers tell 0 from a missing number.
	type entry struct {
		PlannedPartition
		Index   *int32   `json:"partition"`
		Brokers []*int32 `json:"replicas"`
	}
	type document struct {
		PlanFile
		Entries []entry         `json:"partitions"`
		Topics  json.RawMessage `json:"topics"`
		Moves   json.RawMessage `json:"moves"`
	}
	read, err := textfile.DecodeJSON[document](text, true)
	switch {
	case read.Topics != nil:
		return nil, errors.New("this is a list of topics for kafka-reassign-partitions --generate, and no plan; klamm cluster rebalance and klamm broker decommission make plans")
	case read.Moves != nil:
		return nil, errors.New("this is the output of --json, which cannot be applied; write the plan with --save FILE")
	case err != nil:
		return nil, err
	case read.Entries == nil:
		return nil, errors.New(`the file has no "partitions"`)
	case cmp.Or(read.Version, 1) != 1:
		return nil, fmt.Errorf("the file has version %d, and only version 1 is known", read.Version)
	}
	file := &PlanFile{Version: 1, ClusterID: read.ClusterID, Decommission: read.Decommission}
	for i, e := range read.Entries {
		if e.Index == nil || slices.Contains(e.Brokers, nil) {
			return nil, fmt.Errorf(`entry %d of "partitions" needs a number for "partition" and for each of "replicas"`, i+1)
		}
		e.Partition = *e.Index
		for _, id := range e.Brokers {
			e.Replicas = append(e.Replicas, *id)
		}
		file.Partitions = append(file.Partitions, e.PlannedPartition)
	}
	return file, file.check()
}

func (f *PlanFile) check() error {
	seen := make(map[topicIndex]bool)
	for i, p := range f.Partitions {
		if protocol.ValidateTopicName(p.Topic) != nil || p.Partition < 0 {
			return fmt.Errorf(`entry %d of "partitions" names no valid partition: topic %q, partition %d`, i+1, p.Topic, p.Partition)
		}
		if seen[p.key()] {
			return fmt.Errorf("%s is listed twice", p.key())
		}
		seen[p.key()] = true
		if len(p.Replicas) == 0 {
			return fmt.Errorf(`%s has no "replicas"`, p.key())
		}
		if err := cmp.Or(checkPlacement(p.Replicas, p.LogDirs), checkPlacement(p.From, p.FromLogDirs)); err != nil {
			return fmt.Errorf("%s: %w", p.key(), err)
		}
	}
	return nil
}

// checkPlacement checks the brokers of a partition, and their log directories if there are any.
func checkPlacement(brokers []int32, dirs []string) error {
	if len(slices.Compact(slices.Sorted(slices.Values(brokers)))) != len(brokers) {
		return fmt.Errorf("the brokers %v contain one twice; a broker holds one replica of a partition", brokers)
	}
	if len(dirs) > 0 && len(dirs) != len(brokers) {
		return fmt.Errorf(`%d log directories are given for %d replica(s); each needs a path or "any"`, len(dirs), len(brokers))
	}
	return nil
}
