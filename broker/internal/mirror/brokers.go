package mirror

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/internal/cluster/mirrorgroups"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// This file has the syncer's ways to the brokers of both clusters.

type linkRequestor struct{ link *peer.Link }

func (r linkRequestor) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return peer.Request[kmsg.Response](ctx, r.link, req)
}

// link returns the connection to a broker of this cluster.
func (s *syncer) link(id protocol.NodeID) linkRequestor {
	if s.links[id] == nil {
		s.links[id] = &peer.Link{Broker: id, Dial: s.cfg.Dial}
	}
	return linkRequestor{s.links[id]}
}

func (s *syncer) localCluster(img *metadata.Image) mirrorgroups.Cluster {
	c := mirrorgroups.Cluster{With: func(_ context.Context, broker int32, use func(kmsg.Requestor) error) error {
		return use(s.link(protocol.NodeID(broker)))
	}}
	for b := range img.Brokers() {
		if !b.Fenced {
			c.Brokers = append(c.Brokers, int32(b.ID))
		}
	}
	return c
}

type sourceRequestor struct{ conn peer.Conn }

func (r sourceRequestor) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return request[kmsg.Response](ctx, r.conn, req)
}

// sourceCluster begins with the broker whose metadata is trusted, which then serves what any broker could.
func (s *syncer) sourceCluster() mirrorgroups.Cluster {
	addresses := s.source.brokers
	brokers := slices.Sorted(maps.Keys(addresses))
	trusted := slices.IndexFunc(brokers, func(id int32) bool { return addresses[id] == s.source.seed })
	return mirrorgroups.Cluster{
		Brokers: rotated(brokers, max(trusted, 0)),
		With: func(ctx context.Context, broker int32, use func(kmsg.Requestor) error) error {
			return s.source.with(ctx, addresses[broker], func(conn peer.Conn) error { return use(sourceRequestor{conn}) })
		},
	}
}

// leaderReports has what the leaders here report of their partitions.
type leaderReports map[protocol.TopicPartition]mirrorstate.Partition

// askLeaders returns what the leaders of the mirror's partitions report. One that does not respond delays the round.
func (s *syncer) askLeaders(ctx context.Context, img *metadata.Image) leaderReports {
	leaders := make(leaderReports)
	for b := range img.Brokers() {
		var report mirrorstate.Report
		if b.ID == s.cfg.Node {
			report = s.report(seesAll)
		} else if !b.Fenced {
			report, _ = mirrorstate.AskReport(ctx, s.link(b.ID)) // its partitions count as having no leader
		}
		for _, m := range report.Mirrors {
			for _, t := range m.Members {
				local, _ := img.Topic(t.Name)
				if m.Name != s.name || local == nil || local.ID.String() != t.ID {
					continue
				}
				for _, p := range t.Partitions {
					if now, ok := local.Partition(p.Partition); ok && p.LeaderEpoch >= int32(now.LeaderEpoch) {
						leaders[protocol.TopicPartition{Topic: t.Name, Partition: p.Partition}] = p
					}
				}
			}
		}
	}
	return leaders
}
