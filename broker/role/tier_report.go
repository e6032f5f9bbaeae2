package role

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/tier"
	"github.com/klamm/klamm/internal/request/calls"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/internal/wire/remotereport"
	"github.com/klamm/klamm/protocol/server"
)

func (s *services) serveRemoteReport(_ context.Context, req *server.Request, _ wire.Empty) (remotereport.Report, error) {
	return *s.remoteReport(req), nil
}

// remoteReport describes the topics of a DescribeLogDirs request, or all topics if its list is null.
func (s *services) remoteReport(req *server.Request) *remotereport.Report {
	requested, mayDescribe := req.Body.(*kmsg.DescribeLogDirsRequest).Topics, calls.TopicFilter(req)
	img, state, id := s.broker.Image(), s.tierState(), int32(s.Config.Node.ID)
	backup := s.backupState()
	problems := slices.Concat(state.problems(), backup.problems(), s.restoreProblems())
	report := &remotereport.Report{Broker: id, URL: state.url, Problems: problem.Summarize(id, problems, calls.ProblemFilter(req)), Backup: backup.report()}
	store, active := img.RemoteStore()
	if !active {
		return report
	}
	report.StoreID = store.String()
	named, listed := make(map[string]bool), make(map[string]remotereport.Topic)
	for _, t := range requested {
		named[t.Topic] = true
	}
	report.Restores = s.describeRestores(img, func(topic string) bool { return (requested == nil || named[topic]) && mayDescribe(topic) })
	for topic := range img.Topics() {
		switch {
		case requested != nil && !named[topic.Name], !s.configs.topic(img, topic.Name).Log.Tiered:
		case !mayDescribe(topic.Name):
			report.HiddenTopics++
		default:
			t := remotereport.Topic{Name: topic.Name, ID: topic.ID.String()}
			for range topic.Partitions() {
				t.Partitions = append(t.Partitions, int32(len(t.Partitions)))
			}
			report.Topics, listed[t.ID] = append(report.Topics, t), t
		}
	}
	for _, p := range state.partitions {
		if t, ok := listed[p.TopicID.String()]; ok && p.Leads {
			report.Partitions = append(report.Partitions, state.describe(t, p))
		}
	}
	return report
}

func (t tierState) describe(topic remotereport.Topic, p tier.PartitionStatus) remotereport.Partition {
	out := topic.Unknown(p.Partition)
	out.Leader, out.LeaderEpoch, out.LocalBytes = int32(t.broker), int32(p.LeaderEpoch), p.LocalBytes
	out.LogStartOffset, out.LocalStartOffset, out.LogEndOffset = p.LogStartOffset, p.LocalLogStartOffset, p.LEO
	if p.Known {
		out.RemoteEndOffset, out.RemoteBytes, out.RemoteSegments = p.UploadedEnd, p.RemoteBytes, p.RemoteSegments
		out.LagBytes, out.LagSegments = p.LagBytes, p.LagSegments
	}
	if t.failsAlone(p.Failure) {
		out.Error = p.Failure.Err.Error()
	}
	return out
}
