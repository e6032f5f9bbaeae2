package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin/internal/ask"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/internal/wire/remotereport"
	"github.com/klamm/klamm/protocol"
)

// DiskUsage is what the log directories of the running brokers hold.
type DiskUsage struct {
	Dirs []LogDir `json:"dirs"` // by broker and path
	// Problems name the brokers whose directories are missing.
	Problems []string `json:"problems"`

	remote []*remotereport.Report // of the brokers that have a bucket
	// silent has the problem of each running broker that has not responded.
	silent map[int32]string
}

// LogDir is a log directory. The sizes of its volume are -1 if unknown.
type LogDir struct {
	Broker     int32  `json:"broker"`
	Path       string `json:"path"`
	Error      string `json:"error,omitempty"` // why it is offline
	Cordoned   bool   `json:"cordoned"`
	TotalBytes int64  `json:"totalBytes"`
	FreeBytes  int64  `json:"freeBytes"`
	// Bytes is the sum of the Replicas, which are sorted.
	Bytes    int64         `json:"bytes"`
	Replicas []ReplicaSize `json:"replicas"`

	device uint64 // 0 if the broker does not report it
}

// ReplicaSize is the size of a replica's log. Future marks the copy that is moving into a directory.
type ReplicaSize struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Bytes     int64  `json:"bytes"`
	Future    bool   `json:"future,omitempty"`
}

// DiskUsage describes the log directories with the replicas of the given topics, or of all. It
// needs Describe on the cluster.
func (c *Client) DiskUsage(ctx context.Context, topics ...string) (*DiskUsage, error) {
	return call(ctx, c, func(ctx context.Context) (*DiskUsage, error) {
		brokers, err := c.brokers(ctx)
		if err != nil {
			return nil, err
		}
		var wanted []kmsg.DescribeLogDirsRequestTopic // nil for all
		for _, name := range topics {
			t, err := c.topic(ctx, name)
			if err != nil {
				return nil, err
			}
			asked := kmsg.DescribeLogDirsRequestTopic{Topic: name}
			for _, p := range t.Partitions {
				asked.Partitions = append(asked.Partitions, p.Partition)
			}
			wanted = append(wanted, asked)
		}
		return c.diskUsage(ctx, brokers, wanted, c.broker)
	})
}

// diskUsage asks all brokers at once. Only a denial is an error.
func (c *Client) diskUsage(
	ctx context.Context, brokers []Broker, wanted []kmsg.DescribeLogDirsRequestTopic, requestor func(id int32) kmsg.Requestor,
) (*DiskUsage, error) {
	type result struct {
		dirs   []LogDir
		remote *remotereport.Report
	}
	results, errs := ask.Each(brokers, func(b Broker) (r result, err error) {
		r.dirs, r.remote, err = logDirs(ctx, b, requestor(b.ID), wanted)
		return r, err
	})
	usage, missing := &DiskUsage{Dirs: []LogDir{}, silent: map[int32]string{}}, problems{}
	for i, r := range results {
		if isDenial(errs[i]) {
			return nil, errs[i]
		}
		what := fmt.Sprint("no sizes from broker ", brokers[i].ID)
		missing.add(what, errs[i])
		if b := brokers[i]; !b.Fenced && isNoResponse(errs[i]) {
			usage.silent[b.ID] = fmt.Sprintf("%s: %v", what, errs[i])
		}
		usage.Dirs = append(usage.Dirs, r.dirs...)
		if r.remote != nil {
			usage.remote = append(usage.remote, r.remote)
		}
	}
	usage.Problems = missing.list()
	return usage, nil
}

// BrokerDisks is DiskUsage for some brokers, which must be registered, or for all.
func (c *Client) BrokerDisks(ctx context.Context, ids ...int32) (*DiskUsage, error) {
	return call(ctx, c, func(ctx context.Context) (*DiskUsage, error) {
		brokers, err := c.brokers(ctx)
		if err == nil {
			err = (&layout{brokers: brokers}).checkKnown(ids)
		}
		if err != nil {
			return nil, err
		}
		brokers = slices.DeleteFunc(brokers, func(b Broker) bool { return len(ids) > 0 && !slices.Contains(ids, b.ID) })
		return c.diskUsage(ctx, brokers, nil, c.broker)
	})
}

func logDirs(ctx context.Context, b Broker, from kmsg.Requestor, topics []kmsg.DescribeLogDirsRequestTopic) (dirs []LogDir, _ *remotereport.Report, _ error) {
	if b.Fenced {
		return nil, nil, errors.New("it is down")
	}
	req := &kmsg.DescribeLogDirsRequest{Topics: topics}
	remotereport.Call.Ask(req, wire.Empty{})
	wire.Device.Set(&req.UnknownTags, nil)
	resp, err := req.RequestWith(ctx, from)
	if err != nil {
		return nil, nil, err
	}
	report, err := remotereport.Call.ReadIfAny(resp)
	if err != nil {
		return nil, nil, err
	}
	for _, d := range resp.Dirs {
		dir := LogDir{Broker: b.ID, Path: d.Dir, Cordoned: d.IsCordoned, TotalBytes: d.TotalBytes, FreeBytes: d.UsableBytes, Replicas: []ReplicaSize{}}
		dir.device = wire.DeviceOf(&d)
		if d.ErrorCode != 0 {
			dir.Error = protocol.Error(d.ErrorCode).Error()
		}
		for _, t := range d.Topics {
			for _, p := range t.Partitions {
				dir.Replicas, dir.Bytes = append(dir.Replicas, ReplicaSize{t.Topic, p.Partition, p.Size, p.IsFuture}), dir.Bytes+p.Size
			}
		}
		slices.SortFunc(dir.Replicas, func(a, b ReplicaSize) int {
			return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		})
		dirs = append(dirs, dir)
	}
	slices.SortFunc(dirs, func(a, b LogDir) int { return strings.Compare(a.Path, b.Path) })
	return dirs, report, refusal(protocol.Error(resp.ErrorCode), nil)
}

// TopicBytes returns the size of each topic, with all of its replicas.
func (u *DiskUsage) TopicBytes() map[string]int64 {
	sizes := make(map[string]int64)
	for _, dir := range u.Dirs {
		for _, r := range dir.Replicas {
			sizes[r.Topic] += r.Bytes
		}
	}
	return sizes
}

// PartitionBytes returns the size of each partition's largest replica.
func (u *DiskUsage) PartitionBytes() map[protocol.TopicPartition]int64 {
	sizes := make(map[protocol.TopicPartition]int64)
	for _, dir := range u.Dirs {
		for _, r := range dir.Replicas {
			key := protocol.TopicPartition{Topic: r.Topic, Partition: r.Partition}
			sizes[key] = max(sizes[key], r.Bytes)
		}
	}
	return sizes
}
