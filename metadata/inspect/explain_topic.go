package inspect

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// Explanation describes the state of a topic's partitions, or of one of them, and its causes.
type Explanation struct {
	Topic       string                 `json:"topic"`
	Offset      int64                  `json:"offset"`
	TimestampMs int64                  `json:"timestamp"`
	Partitions  []PartitionExplanation `json:"partitions"`
	// Configs are those that are set on the topic. They are nil for a single partition.
	Configs map[string]string `json:"configs,omitempty"`
}

// PartitionExplanation is the state of one partition, and the sentences that explain it.
type PartitionExplanation struct {
	Partition   int32                `json:"partition"`
	State       string               `json:"state"`
	Leader      protocol.NodeID      `json:"leader"` // -1 if offline
	LeaderEpoch protocol.LeaderEpoch `json:"leaderEpoch"`
	Replicas    []protocol.NodeID    `json:"replicas"`
	ISR         []protocol.NodeID    `json:"isr"`
	// Lines are the sentences. Details are indented below the line that they belong to.
	Lines []string `json:"explanation"`
}

// Explain prints the explanation of a partition in Files(path).
func Explain(w io.Writer, path string, at At, partition Object) error {
	e, err := ReadExplanation(Files(path), at, partition)
	if err != nil {
		return err
	}
	return e.Print(w)
}

// ReadExplanation explains the first of the topics and partitions that exists at the moment.
func ReadExplanation(src Source, at At, candidates ...Object) (*Explanation, error) {
	img, err := ReadImage(src, at)
	if err != nil {
		return nil, err
	}
	return explainFirst(img, candidates, func(objects []Object) (*History, error) {
		return ReadHistory(src, At{Offset: new(img.Offset())}, objects...) // the log may have grown
	})
}

func explainFirst(img *metadata.Image, candidates []Object, historyOf func([]Object) (*History, error)) (*Explanation, error) {
	var missing []string
	for _, o := range candidates {
		partitions := o.partitions(img)
		if len(partitions) == 0 {
			missing = append(missing, o.String())
			continue
		}
		objects := []Object{o}
		for _, p := range partitions {
			for _, id := range p.Replicas {
				if b := brokerObject(id); !slices.Contains(objects, b) {
					objects = append(objects, b)
				}
			}
		}
		h, err := historyOf(objects)
		if err != nil {
			return nil, err
		}
		return explainAll(h, o, partitions), nil
	}
	return nil, fmt.Errorf("there is no %s at offset %d", strings.Join(missing, " and no "), img.Offset())
}

// partitions returns the partitions of the object.
func (o Object) partitions(img *metadata.Image) []*metadata.Partition {
	if t, ok := img.Topic(o.tp.Topic); ok && o.kind == KindTopic {
		return slices.Collect(t.Partitions())
	}
	if p, ok := img.Partition(o.tp); ok {
		return []*metadata.Partition{p}
	}
	return nil
}

func explainAll(h *History, o Object, partitions []*metadata.Partition) *Explanation {
	t, _ := h.Image.Topic(o.tp.Topic)
	brokers := map[protocol.NodeID][]Event{}
	for _, e := range h.Events {
		if e.object.kind == KindBroker && e.Record != record.Name(&record.Config{}) {
			brokers[e.object.broker] = append(brokers[e.object.broker], e)
		}
	}
	events := map[int32][]Event{o.tp.Partition: h.of(o)}
	if o.kind == KindTopic {
		events = byPartition(h.of(o))
	}
	all := &Explanation{Topic: t.Name, Offset: h.Image.Offset(), TimestampMs: h.Image.TimestampMs()}
	for _, p := range partitions {
		e := explanation{h: h, img: h.Image, t: t, p: p, events: events[p.ID], brokers: brokers}
		all.Partitions = append(all.Partitions, e.explain())
	}
	if o.kind == KindTopic {
		all.Configs = maps.Collect(h.Image.Configs(o.topicConfig()))
	}
	return all
}

// byPartition splits the events of a topic into those of its partitions.
func byPartition(ofTopic []Event) map[int32][]Event {
	events := map[int32][]Event{}
	for _, e := range ofTopic {
		changes := map[int32][]Change{}
		for _, c := range e.Changes {
			dir, name := splitPath(c.Path)
			if index, err := strconv.ParseInt(strings.Trim(strings.TrimPrefix(dir, "partitions"), "/"), 10, 32); err == nil {
				c.Path = name
				changes[int32(index)] = append(changes[int32(index)], c)
			}
		}
		for index := range changes {
			e.Changes = changes[index]
			events[index] = append(events[index], e)
		}
	}
	return events
}

// Print prints a paragraph for each partition. Several are followed by a count of their states.
func (e *Explanation) Print(w io.Writer) error {
	out := bufio.NewWriter(w)
	var states []string
	counts := map[string]int{}
	for _, p := range e.Partitions {
		fmt.Fprintln(out, strings.Join(p.Lines, "\n"))
		if len(e.Partitions) > 1 {
			fmt.Fprintln(out)
		}
		if counts[p.State]++; counts[p.State] == 1 {
			states = append(states, p.State)
		}
	}
	if len(e.Partitions) > 1 {
		for i, state := range states {
			states[i] = fmt.Sprintf("%d %s", counts[state], state)
		}
		fmt.Fprintf(out, "%s has %d partitions: %s\n", e.Topic, len(e.Partitions), strings.Join(states, "; "))
	}
	return out.Flush()
}
