package admin

import (
	"context"
	"maps"
	"slices"

	"github.com/klamm/klamm/protocol"
)

// BrokerUsage is a broker with the sums over its log directories that are online. Unknown
// numbers are -1. A volume that holds several directories counts once for each.
type BrokerUsage struct {
	Broker
	// Cordoned is set if all of these directories are cordoned, so that the broker takes no new replicas.
	Cordoned   bool  `json:"cordoned"`
	Replicas   int   `json:"replicas"`
	Bytes      int64 `json:"bytes"`
	TotalBytes int64 `json:"totalBytes"`
	FreeBytes  int64 `json:"freeBytes"`
	// Leaders counts the partitions that the broker leads, and Preferred those of which it is the
	// preferred leader. CountLeaders sets both, from the topics that the principal may describe.
	Leaders   int `json:"leaders"`
	Preferred int `json:"preferred"`
	// SizeProblem is set if the sizes are unknown because the broker is running but has not responded.
	SizeProblem string `json:"sizeProblem,omitempty"`
}

// BrokerUsage is Brokers with sizes. These are unknown for a broker that does not respond, and
// for all if the principal lacks Describe on the cluster.
func (c *Client) BrokerUsage(ctx context.Context) ([]BrokerUsage, error) {
	return call(ctx, c, func(ctx context.Context) ([]BrokerUsage, error) {
		brokers, err := c.brokers(ctx)
		if err != nil {
			return nil, err
		}
		usage, err := c.diskUsage(ctx, brokers, nil, c.broker)
		if err != nil { // a denial
			usage = &DiskUsage{}
		}
		all := []BrokerUsage{}
		for _, b := range brokers {
			all = append(all, usage.ofBroker(b))
		}
		return all, nil
	})
}

// CountLeaders sets Leaders and Preferred of the brokers. It reads the metadata of all partitions.
func (c *Client) CountLeaders(ctx context.Context, brokers []BrokerUsage) error {
	topics, err := c.topicLister(ctx)()
	if err != nil {
		return err
	}
	leaders, preferred := map[int32]int{}, map[int32]int{}
	for _, t := range topics {
		for _, p := range t.Partitions {
			leaders[p.Leader]++
			if len(p.Replicas) > 0 {
				preferred[p.Replicas[0]]++
			}
		}
	}
	for i, b := range brokers {
		brokers[i].Leaders, brokers[i].Preferred = leaders[b.ID], preferred[b.ID]
	}
	return nil
}

func (u *DiskUsage) ofBroker(b Broker) BrokerUsage {
	dirs := slices.DeleteFunc(slices.Clone(u.Dirs), func(dir LogDir) bool { return dir.Broker != b.ID || dir.Error != "" })
	if len(dirs) == 0 {
		return BrokerUsage{Broker: b, Replicas: -1, Bytes: -1, TotalBytes: -1, FreeBytes: -1, SizeProblem: u.silent[b.ID]}
	}
	sum := BrokerUsage{Broker: b, Cordoned: true}
	for _, dir := range dirs {
		sum.Cordoned = sum.Cordoned && dir.Cordoned
		sum.Bytes, sum.TotalBytes, sum.FreeBytes = sum.Bytes+dir.Bytes, sum.TotalBytes+dir.TotalBytes, sum.FreeBytes+dir.FreeBytes
		for _, r := range dir.Replicas {
			sum.Replicas += boolInt(!r.Future)
		}
	}
	if slices.ContainsFunc(dirs, func(dir LogDir) bool { return dir.TotalBytes < 0 }) {
		sum.TotalBytes, sum.FreeBytes = -1, -1
	}
	return sum
}

// TopicUsage is a topic with its sizes, which are -1 if unknown.
type TopicUsage struct {
	*Topic
	Partitions []PartitionUsage `json:"partitions"`
	// Bytes is the sum of the replicas on the brokers that responded.
	Bytes int64 `json:"bytes"`
	// SizeProblems name the running brokers that hold a replica but have not responded.
	SizeProblems []string `json:"sizeProblems,omitempty"`
	// RemoteBytes is the size in remote storage, or nil if the topic is not tiered.
	RemoteBytes *int64 `json:"remoteBytes,omitempty"`
	// Mirror names the mirror that copies the topic, which is then read-only. Only DescribeTopics sets it.
	Mirror string `json:"mirror,omitempty"`
	// Protected is the result of IsProtected. Only DescribeTopics sets it.
	Protected bool `json:"protected,omitempty"`
}

// PartitionUsage is a partition with the size of its largest replica.
type PartitionUsage struct {
	Partition
	Bytes int64 `json:"bytes"`
	// RemoteBytes is the size in remote storage, or nil if the topic is not tiered.
	RemoteBytes *int64 `json:"remoteBytes,omitempty"`
}

// TopicUsage is Topic with sizes, for some partitions or for all with nil. The sizes need Describe
// on the cluster, and their absence is not among the topic's problems.
func (c *Client) TopicUsage(ctx context.Context, name string, partitions []int32) (*TopicUsage, error) {
	if len(partitions) > 0 {
		if _, err := call(ctx, c, func(ctx context.Context) (topicMetadata, error) { return c.selectedTopic(ctx, name, partitions) }); err != nil {
			return nil, err
		}
	}
	t, err := c.Topic(ctx, name)
	if err != nil {
		return nil, err
	}
	usage, err := c.DiskUsage(ctx, name)
	if err != nil {
		usage = &DiskUsage{}
	}
	sized := &TopicUsage{Topic: t, Bytes: sizeOf(usage.TopicBytes(), name), RemoteBytes: remoteSize(usage.remoteTopicBytes(), name)}
	sizes, remote := usage.PartitionBytes(), usage.RemoteBytes()
	for _, p := range t.Partitions {
		if len(partitions) == 0 || slices.Contains(partitions, p.Partition) {
			tp := protocol.TopicPartition{Topic: name, Partition: p.Partition}
			sized.Partitions = append(sized.Partitions, PartitionUsage{p, sizeOf(sizes, tp), remoteSize(remote, tp)})
		}
	}
	for _, id := range slices.Sorted(maps.Keys(usage.silent)) {
		if slices.ContainsFunc(t.Partitions, func(p Partition) bool { return slices.Contains(p.Replicas, id) }) {
			sized.SizeProblems = append(sized.SizeProblems, usage.silent[id])
		}
	}
	return sized, nil
}

// sizeOf returns a size, or -1 if it is unknown.
func sizeOf[K comparable](sizes map[K]int64, key K) int64 {
	if size, ok := sizes[key]; ok {
		return size
	}
	return -1
}

// TopicSize is a topic in a list with its sizes, which are -1 if unknown.
type TopicSize struct {
	TopicSummary
	// Bytes is the sum of all replicas, and LogBytes that of each partition's largest.
	Bytes    int64 `json:"bytes"`
	LogBytes int64 `json:"logBytes"`
	// RemoteBytes is the size in remote storage, or nil if the topic is not tiered.
	RemoteBytes *int64 `json:"remoteBytes,omitempty"`
}

// TopicSizes adds their sizes to topics.
func (u *DiskUsage) TopicSizes(topics []TopicSummary) []TopicSize {
	all, remote, logs := u.TopicBytes(), u.remoteTopicBytes(), make(map[string]int64)
	for tp, size := range u.PartitionBytes() {
		logs[tp.Topic] += size
	}
	sizes := []TopicSize{}
	for _, t := range topics {
		sizes = append(sizes, TopicSize{t, sizeOf(all, t.Name), sizeOf(logs, t.Name), remoteSize(remote, t.Name)})
	}
	return sizes
}
