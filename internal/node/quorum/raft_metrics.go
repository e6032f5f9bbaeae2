package quorum

import (
	"context"
	"sync"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/telemetry"
)

// The attributes of raft-metrics and raft-channel-metrics, as Strimzi's rules name them.
var (
	raftLeader        = host.Gauge("kafka_server_raftmetrics_current_leader", "ID of the active controller; -1 while there is none.")
	raftEpoch         = host.Gauge("kafka_server_raftmetrics_current_epoch", "Epoch of the active controller, or of the last one.")
	raftState         = host.Gauge("kafka_server_raftmetrics_current_state", "Always 1; the label gives this node's role in the quorum.")
	raftVote          = host.Gauge("kafka_server_raftmetrics_current_vote", "The node that this one voted for in the current epoch, or -1.")
	raftHighWatermark = host.Gauge("kafka_server_raftmetrics_high_watermark", "End of the committed records in this node's metadata log.")
	raftLogEnd        = host.Gauge("kafka_server_raftmetrics_log_end_offset", "End offset of this node's metadata log.")
	raftAppendRate    = host.Gauge("kafka_server_raftmetrics_append_records_rate", "Metadata records per second that this node appended as the leader.")
	raftFetchRate     = host.Gauge("kafka_server_raftmetrics_fetch_records_rate", "Metadata records per second that this node received from the leader.")
	raftCommitLatency = host.Gauge("kafka_server_raftmetrics_commit_latency_avg", "Average milliseconds that the leader took to commit and apply a batch.")
	raftBytesIn       = host.Counter("kafka_server_raftchannelmetrics_incoming_byte_total", "Bytes read from Raft connections.")
	raftBytesOut      = host.Counter("kafka_server_raftchannelmetrics_outgoing_byte_total", "Bytes written to Raft connections.")
	raftRequests      = host.Counter("kafka_server_raftchannelmetrics_request_total", "Raft requests that this node attempted.")
	raftResponses     = host.Counter("kafka_server_raftchannelmetrics_response_total", "Responses to this node's Raft requests.")
)

// raftStats returns the engine's statistics, or those of an observer on a broker-only node.
func (g *Metrics) raftStats() (_ raftlog.Stats, ok bool) {
	member := g.Member()
	if c, ok := member.(*controllerRole); ok {
		return c.engine.Stats(), true
	}
	return raftlog.Stats{Role: raftlog.Observer, Vote: protocol.NoNode}, member != nil
}

func (g *Metrics) emitRaft(emit telemetry.Emit) {
	s, ok := g.raftStats()
	if !ok {
		return
	}
	leader, epoch := g.leadership()
	emit(raftLeader, float64(leader))
	emit(raftEpoch, float64(epoch))
	emit(raftState, 1, "current_state", string(s.Role))
	emit(raftVote, float64(s.Vote))
	r := g.Node.Metadata.Replayer
	emit(raftHighWatermark, float64(r.Replayed()))
	end, _ := r.End()
	emit(raftLogEnd, float64(end))
	g.rates.emit(emit)
	if g.Node.Config.Node.IsController {
		emit(raftBytesIn, float64(s.BytesIn))
		emit(raftBytesOut, float64(s.BytesOut))
		emit(raftRequests, float64(s.Requests))
		emit(raftResponses, float64(s.Responses))
	}
}

// The rates are averages over about 30 seconds, the default of Kafka's metrics.sample.window.ms.
const (
	raftSampleInterval = time.Second
	raftSamples        = 31
)

// Sample feeds the rates until ctx ends.
func (g *Metrics) Sample(ctx context.Context) error {
	for wait.Tick(ctx, raftSampleInterval) {
		if s, ok := g.raftStats(); ok {
			end, _ := g.Node.Metadata.Replayer.End()
			g.rates.add(time.Now(), end, s)
		}
	}
	return nil
}

// raftRates turns recent samples into the averages that Kafka exposes.
type raftRates struct {
	mu      sync.Mutex
	samples []raftSample // oldest first
}

type raftSample struct {
	at                time.Time
	end               int64 // of the metadata log
	appended, fetched int64 // records since the first sample
	stats             raftlog.Stats
}

// add attributes the records since the last sample to the node's current role.
func (r *raftRates) add(now time.Time, end int64, stats raftlog.Stats) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := raftSample{at: now, end: end, stats: stats}
	if n := len(r.samples); n > 0 {
		last := r.samples[n-1]
		s.appended, s.fetched = last.appended, last.fetched
		grown := max(0, end-last.end)
		if stats.Role == raftlog.Leader {
			s.appended += grown
		} else {
			s.fetched += grown
		}
	}
	r.samples = append(r.samples[max(0, len(r.samples)+1-raftSamples):], s)
}

func (r *raftRates) emit(emit telemetry.Emit) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.samples) < 2 {
		return
	}
	first, last := r.samples[0], r.samples[len(r.samples)-1]
	seconds := last.at.Sub(first.at).Seconds()
	emit(raftAppendRate, float64(last.appended-first.appended)/seconds)
	emit(raftFetchRate, float64(last.fetched-first.fetched)/seconds)
	if commits := last.stats.Commits - first.stats.Commits; commits > 0 {
		emit(raftCommitLatency, (last.stats.CommitTime-first.stats.CommitTime).Seconds()*1000/float64(commits))
	}
}
