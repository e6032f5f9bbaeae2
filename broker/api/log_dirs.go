package api

import (
	"context"
	"iter"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/storage"
)

// logStore holds the logs of this broker. *storage.Store implements it.
type logStore interface {
	Dirs() []*storage.Dir
	Get(tp protocol.TopicPartition) (*storage.Log, bool)
	Logs() iter.Seq2[protocol.TopicPartition, *storage.Log]
	Futures() map[protocol.TopicPartition]*storage.Log
}

// logMover moves replicas between directories. *replica.Manager implements it. p is nil if the
// replica is not on this broker.
type logMover interface {
	MoveTo(tp protocol.TopicPartition, p *replica.Partition, path string) error
}

// LogDirs describes the directories and sizes of this broker's replicas, and moves them.
type LogDirs struct {
	images     imageSource
	partitions partitionSource
	logs       logStore
	mover      logMover
	log        zerolog.Logger
}

// NewLogDirs returns the handlers for the logs of this broker.
func NewLogDirs(images imageSource, partitions partitionSource, logs logStore, mover logMover, log zerolog.Logger) *LogDirs {
	return &LogDirs{images: images, partitions: partitions, logs: logs, mover: mover, log: log}
}

// APIs returns the handlers' entries for a server.
func (h *LogDirs) APIs() []server.API {
	return []server.API{
		server.Serve(kmsg.DescribeLogDirs, h.Describe),
		server.Serve(kmsg.AlterReplicaLogDirs, h.Alter),
	}
}

// Describe handles DescribeLogDirs. It omits requested partitions that are not on this broker.
func (h *LogDirs) Describe(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.DescribeLogDirsRequest)
	resp := kmsg.NewPtrDescribeLogDirsResponse()
	resp.Version = body.Version
	byDir := make(replicasByDir)
	futures := h.logs.Futures()
	for tp, l := range h.requested(body) {
		p := kmsg.NewDescribeLogDirsResponseDirTopicPartition()
		p.Partition, p.Size, p.OffsetLag = tp.Partition, l.Size(), -1
		_, err := hosted(h.images.Image(), h.partitions, tp)
		if err == nil {
			p.OffsetLag = 0 // a replica's high watermark never exceeds its LEO
		}
		byDir.add(l.Dir(), tp.Topic, p)
		if future, ok := futures[tp]; ok {
			p.Size, p.IsFuture = future.Size(), true
			if err == nil {
				p.OffsetLag = l.LEO() - future.LEO()
			}
			byDir.add(future.Dir(), tp.Topic, p)
		}
	}
	for _, dir := range h.logs.Dirs() {
		out := kmsg.NewDescribeLogDirsResponseDir()
		out.Dir = dir.Path()
		if wire.Device.In(&body.UnknownTags) {
			wire.SetDevice(&out, dir.Device())
		}
		err := dir.Err()
		if err == nil {
			out.Topics, out.IsCordoned = byDir[dir], dir.Cordoned() && h.images.Image().Level().HasCordonedDirs()
			out.TotalBytes, out.UsableBytes, err = dir.Space()
		}
		if err != nil {
			if !wire.Balancer.In(&body.UnknownTags) { // the balancer asks at every check
				h.log.Warn().Err(err).Str("path", dir.Path()).Msg("log directory cannot be described")
			}
			out.ErrorCode, out.Topics = int16(protocol.ErrKafkaStorageError), nil
		}
		resp.Dirs = append(resp.Dirs, out)
	}
	return server.Answer{Response: resp}
}

// replicasByDir are the replicas of each directory, by topic.
type replicasByDir map[*storage.Dir][]kmsg.DescribeLogDirsResponseDirTopic

func (r replicasByDir) add(dir *storage.Dir, topic string, p kmsg.DescribeLogDirsResponseDirTopicPartition) {
	topics := r[dir]
	at := len(topics) - 1
	for at >= 0 && topics[at].Topic != topic {
		at--
	}
	if at < 0 {
		t := kmsg.NewDescribeLogDirsResponseDirTopic()
		t.Topic = topic
		topics, at = append(topics, t), len(topics)
	}
	topics[at].Partitions = append(topics[at].Partitions, p)
	r[dir] = topics
}

// requested yields the logs that a request names, or all logs for null.
func (h *LogDirs) requested(body *kmsg.DescribeLogDirsRequest) iter.Seq2[protocol.TopicPartition, *storage.Log] {
	if body.Topics == nil {
		return h.logs.Logs()
	}
	return func(yield func(protocol.TopicPartition, *storage.Log) bool) {
		seen := make(map[protocol.TopicPartition]bool)
		for i := range body.Topics {
			for _, partition := range body.Topics[i].Partitions {
				tp := protocol.TopicPartition{Topic: body.Topics[i].Topic, Partition: partition}
				l, ok := h.logs.Get(tp)
				if ok && !seen[tp] && !yield(tp, l) {
					return
				}
				seen[tp] = true
			}
		}
	}
}

// Alter handles AlterReplicaLogDirs. It starts moves, or chooses the directory of replicas that are
// assigned later. DescribeLogDirs shows the progress.
func (h *LogDirs) Alter(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.AlterReplicaLogDirsRequest)
	resp := kmsg.NewPtrAlterReplicaLogDirsResponse()
	resp.Version = body.Version
	topics := make(map[string]int)
	for i := range body.Dirs {
		for _, in := range body.Dirs[i].Topics {
			at, ok := topics[in.Topic]
			if !ok {
				at = len(resp.Topics)
				topics[in.Topic] = at
				t := kmsg.NewAlterReplicaLogDirsResponseTopic()
				t.Topic = in.Topic
				resp.Topics = append(resp.Topics, t)
			}
			for _, partition := range in.Partitions {
				p := kmsg.NewAlterReplicaLogDirsResponseTopicPartition()
				p.Partition = partition
				if err := h.alter(body.Dirs[i].Dir, protocol.TopicPartition{Topic: in.Topic, Partition: partition}); err != nil {
					p.ErrorCode = int16(protocol.CodeOf(err))
				}
				resp.Topics[at].Partitions = append(resp.Topics[at].Partitions, p)
			}
		}
	}
	return server.Answer{Response: resp}
}

func (h *LogDirs) alter(path string, tp protocol.TopicPartition) error {
	p, err := hosted(h.images.Image(), h.partitions, tp)
	moved := h.mover.MoveTo(tp, p, path)
	if err != nil && protocol.CodeOf(err) != protocol.ErrNotLeaderForPartition && protocol.CodeOf(moved) == protocol.ErrReplicaNotAvailable {
		return err // the partition does not exist yet
	}
	return moved
}
