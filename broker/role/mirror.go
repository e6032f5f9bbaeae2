package role

import (
	"context"

	"github.com/klamm/klamm/broker/internal/mirror"
	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol/client"
	"github.com/klamm/klamm/telemetry"
)

// newMirrors returns nil without klamm.mirror.sources.dir.
func (s *services) newMirrors() *mirror.Service {
	if s.MirrorSource == nil {
		return nil
	}
	return mirror.New(mirror.Config{
		Node: s.Config.Node.ID, Replicas: s.replicas, Controller: s.requests, Dial: s.peerDialer("mirror", client.Config{}), Now: s.Now,
		SyncInterval: s.Config.Mirrors.SyncInterval, BytesPerSecond: s.Config.Mirrors.BytesPerSecond,
		MemoryBytes: s.Budget.RemoteReadBytes,
		Open: func(name string) (mirror.Access, error) {
			source, err := s.MirrorSource(name)
			return mirror.Access{Bootstrap: source.Bootstrap, Dial: func(ctx context.Context, address string, forRecords bool) (peer.Conn, error) {
				return source.Dial(ctx, address, forRecords)
			}}, err
		},
	}, s.RequestLog)
}

func (s *services) mirrorProblems() []problem.Problem {
	if s.mirrors == nil {
		return nil
	}
	return s.mirrors.Problems()
}

var (
	mirrorBytes      = host.Counter("klamm_mirror_bytes_total", "Bytes that this broker has copied from a mirror's source.")
	mirrorLagRecords = host.Gauge("klamm_mirror_lag_records", "Offsets that the partitions which this broker leads have yet to copy, where that is known.")
	mirrorLagUnknown = host.Gauge("klamm_mirror_lag_unknown_partitions", "Partitions that this broker leads and is not copying, so that their lag is unknown.")
	mirrorLagSeconds = host.Gauge("klamm_mirror_lag_seconds", "Longest time since a partition that this broker leads had all of the source's records.")
	mirrorOffsetsAge = host.Gauge("klamm_mirror_group_offsets_age_seconds", "Age of the copied group offsets, on the broker that copies them.")
)

func (s *services) emitMirrors(emit telemetry.Emit) {
	if s.mirrors == nil {
		return
	}
	for _, m := range s.mirrors.Stats() {
		emit(mirrorBytes, float64(m.CopiedBytes), "mirror", m.Mirror)
		if m.OffsetsAge >= 0 {
			emit(mirrorOffsetsAge, m.OffsetsAge.Seconds(), "mirror", m.Mirror)
		}
		for _, t := range m.Topics {
			if t.Unknown == 0 {
				emit(mirrorLagRecords, float64(t.Records), "mirror", m.Mirror, "topic", t.Topic)
			}
			emit(mirrorLagUnknown, float64(t.Unknown), "mirror", m.Mirror, "topic", t.Topic)
			emit(mirrorLagSeconds, t.Behind.Seconds(), "mirror", m.Mirror, "topic", t.Topic)
		}
	}
}
