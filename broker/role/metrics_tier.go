package role

import (
	"github.com/klamm/klamm/broker/internal/tier"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/telemetry"
)

var (
	remoteLagBytes    = host.Gauge("kafka_server_brokertopicmetrics_remotecopylagbytes", "Bytes of closed segments that are not uploaded yet.")
	remoteLagSegments = host.Gauge("kafka_server_brokertopicmetrics_remotecopylagsegments", "Closed segments that are not uploaded yet.")
	remoteBytes       = host.Gauge("kafka_server_brokertopicmetrics_remotelogsizebytes", "Bytes of the segments in remote storage.")
	remoteSegments    = host.Gauge("kafka_server_brokertopicmetrics_remotelogmetadatacount", "Segments in remote storage.")
	remoteUploaded    = host.Counter("kafka_server_brokertopicmetrics_remotecopybytes_total", "Bytes uploaded to remote storage.")
	remoteDownloaded  = host.Counter("kafka_server_brokertopicmetrics_remotefetchbytes_total", "Bytes downloaded from remote storage.")
	remoteRequests    = host.Counter("klamm_remote_requests_total", "Requests to remote storage.")
	remoteErrors      = host.Counter("klamm_remote_request_errors_total", "Requests to remote storage that have failed.")
	remoteAuditPass   = host.Gauge("klamm_remote_audit_pass_seconds", "Estimated time to read back the tiered partitions that the broker leads.")
	remoteCached      = host.Gauge("klamm_remote_cache_bytes", "Memory that holds downloaded records.")
)

func (s *services) emitTier(emit telemetry.Emit) {
	state := s.tierState()
	emit(remoteUploaded, float64(state.Bytes[tier.Put]))
	emit(remoteDownloaded, float64(state.Bytes[tier.Get]))
	var auditSeconds int64
	if s.tier != nil {
		auditSeconds = s.tier.AuditPassSeconds()
	}
	emit(remoteAuditPass, float64(auditSeconds))
	emit(remoteCached, float64(state.CachedBytes))
	for op := range tier.Operations {
		emit(remoteRequests, float64(state.Requests[op]), "operation", op.String())
		emit(remoteErrors, float64(state.Errors[op]), "operation", op.String())
	}
	var total remoteSums
	topics := make(map[string]remoteSums)
	for _, p := range state.partitions {
		if p.Leads && p.Tiered {
			total, topics[p.Topic] = total.plus(p), topics[p.Topic].plus(p)
		}
	}
	total.emit(emit)
	for topic, sums := range topics {
		sums.emit(emit, "topic", topic)
	}
}

// remoteSums adds up the partitions that a broker leads.
type remoteSums struct {
	lagBytes, lagSegments, bytes, segments int64
	// partial is set if a leader has not read its manifest. The lag is then an upper bound.
	partial bool
}

func (r remoteSums) plus(p tier.PartitionStatus) remoteSums {
	return remoteSums{r.lagBytes + p.LagBytes, r.lagSegments + p.LagSegments, r.bytes + p.RemoteBytes, r.segments + p.RemoteSegments, r.partial || !p.Known}
}

func (r remoteSums) emit(emit telemetry.Emit, labels ...string) {
	emit(remoteLagBytes, float64(r.lagBytes), labels...)
	emit(remoteLagSegments, float64(r.lagSegments), labels...)
	if !r.partial {
		emit(remoteBytes, float64(r.bytes), labels...)
		emit(remoteSegments, float64(r.segments), labels...)
	}
}
