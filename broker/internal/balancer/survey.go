package balancer

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/cluster/balance"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// survey is what the running brokers have reported of their disks.
type survey struct {
	// brokers holds those that have responded.
	brokers map[protocol.NodeID]*disks
	// failures holds the others.
	failures map[protocol.NodeID]error
	// hasSizes is false if the brokers were asked only for their free space, which costs them almost nothing.
	hasSizes      bool
	damaged, lost map[protocol.TopicPartition]bool
	// sinceOperator holds how long ago each broker that has seen an operator start a reassignment last did.
	sinceOperator []time.Duration
}

// disks are one broker's log directories. Those that share a volume are one Disk, which has the path
// of the first that is not cordoned. A relief depends on that: it frees the space of a volume once,
// and may take replicas from any of its directories.
type disks struct {
	online []balance.Disk
	open   []balance.Disk // online and not cordoned
	logs   map[protocol.TopicPartition]storedLog
}

// storedLog is the log of one replica.
type storedLog struct {
	bytes int64
	dir   int // an index into disks.online
}

func newSurvey(hasSizes bool) *survey {
	return &survey{
		brokers: make(map[protocol.NodeID]*disks), failures: make(map[protocol.NodeID]error), hasSizes: hasSizes,
		damaged: make(map[protocol.TopicPartition]bool), lost: make(map[protocol.TopicPartition]bool),
	}
}

var errNoBalancer = errors.New("it runs Kafka or an earlier release")

// takeSurvey asks all running brokers at once, except the brokers that have already failed in this pass. A
// second timeout for a frozen broker would outlast the client that waits for the report.
func takeSurvey(ctx context.Context, dial peer.Dial, img *metadata.Image, withSizes bool, failed map[protocol.NodeID]error) *survey {
	s := newSurvey(withSizes)
	maps.Copy(s.failures, failed)
	var mu sync.Mutex // guards s
	var requests sync.WaitGroup
	for b := range img.Brokers() {
		if b.Fenced || failed[b.ID] != nil {
			continue
		}
		requests.Go(func() {
			req := kmsg.NewPtrDescribeLogDirsRequest()
			if !withSizes {
				req.Topics = []kmsg.DescribeLogDirsRequestTopic{}
			}
			balancerstate.SuspectsCall.Ask(req, balancerstate.Question{})
			wire.Device.Set(&req.UnknownTags, nil)
			link := peer.Link{Broker: b.ID, Dial: dial}
			defer link.Close()
			resp, err := peer.Request[*kmsg.DescribeLogDirsResponse](ctx, &link, req)
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				err = s.add(b.ID, resp)
			}
			if err != nil {
				s.failures[b.ID] = err
			}
		})
	}
	requests.Wait()
	return s
}

func (s *survey) add(id protocol.NodeID, resp *kmsg.DescribeLogDirsResponse) error {
	if resp.ErrorCode != 0 {
		return protocol.Error(resp.ErrorCode)
	}
	response, err := balancerstate.SuspectsCall.Read(resp)
	if errors.Is(err, wire.ErrNoResponse) {
		return errNoBalancer
	}
	if err != nil {
		return err
	}
	for _, tp := range response.Damaged {
		s.damaged[tp] = true
	}
	for _, tp := range response.Lost {
		s.lost[tp] = true
	}
	if response.SinceOperatorMs != nil {
		s.sinceOperator = append(s.sinceOperator, saturate.Millis(*response.SinceOperatorMs))
	}
	s.brokers[id] = newDisks(resp.Dirs)
	return nil
}

func newDisks(dirs []kmsg.DescribeLogDirsResponseDir) *disks {
	d := &disks{logs: make(map[protocol.TopicPartition]storedLog)}
	isOpen := make(map[int]bool) // by the index into d.online
	for _, dir := range dirs {
		if dir.ErrorCode != 0 {
			continue
		}
		disk := balance.Disk{Path: dir.Dir, TotalBytes: dir.TotalBytes, FreeBytes: dir.UsableBytes, Device: wire.DeviceOf(&dir)}
		at := slices.IndexFunc(d.online, disk.SharesVolume)
		if at < 0 {
			at, d.online = len(d.online), append(d.online, disk)
		}
		if !dir.IsCordoned && !isOpen[at] {
			d.online[at].Path, isOpen[at] = dir.Dir, true
		}
		for _, t := range dir.Topics {
			d.online[at].Logs += len(t.Partitions)
			for _, p := range t.Partitions {
				if !p.IsFuture {
					d.logs[protocol.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = storedLog{p.Size, at}
				}
			}
		}
	}
	for at, disk := range d.online {
		if isOpen[at] {
			d.open = append(d.open, disk)
		}
	}
	return d
}

// sizeOn returns the bytes of one replica, or 0 if they are unknown.
func (s *survey) sizeOn(id protocol.NodeID, tp protocol.TopicPartition) int64 {
	if d := s.brokers[id]; d != nil {
		return d.logs[tp].bytes
	}
	return 0
}

// dirOf returns the log directory of a replica, if its broker has reported the log.
func (s *survey) dirOf(id protocol.NodeID, tp protocol.TopicPartition) (balance.Disk, bool) {
	if d := s.brokers[id]; d != nil {
		if log, ok := d.logs[tp]; ok {
			return d.online[log.dir], true
		}
	}
	return balance.Disk{}, false
}

// isShort reports whether a log directory has less than an eighth of its space free.
func isShort(d balance.Disk) bool {
	return d.TotalBytes > 0 && d.ComfortableBytes(balance.ShortShare) < 0
}

// isFull reports whether a log directory can take no more replicas.
func isFull(d balance.Disk) bool { return d.TotalBytes > 0 && d.UsableBytes() == 0 }

// size returns the bytes of a partition's largest replica.
func (s *survey) size(tp protocol.TopicPartition, p *metadata.Partition) (largest int64) {
	for _, id := range p.Replicas {
		largest = max(largest, s.sizeOn(id, tp))
	}
	return largest
}
