package decide

import (
	"fmt"
	"slices"

	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// LogReports holds the log reports from the brokers' heartbeats. Decisions only read it. A nil
// *LogReports means that no broker can report.
type LogReports struct {
	brokers map[protocol.NodeID]*brokerLogs
}

// brokerLogs are the reports of one registration of a broker.
type brokerLogs struct {
	epoch protocol.BrokerEpoch
	// latest is nil for Kafka's brokers and those of older releases.
	latest *logreport.Report
	// waited is set once the broker has given the others time to return.
	waited bool
	logs   map[partitionID]logreport.Log
}

// Reset forgets all reports.
func (r *LogReports) Reset() { r.brokers = nil }

// Note records a heartbeat. report is nil if the broker cannot report its logs. It returns
// whether this is the first heartbeat of the registration.
func (r *LogReports) Note(id protocol.NodeID, epoch protocol.BrokerEpoch, report *logreport.Report, waited bool) (first bool) {
	b := r.brokers[id]
	if first = b == nil || b.epoch != epoch; first {
		if r.brokers == nil {
			r.brokers = map[protocol.NodeID]*brokerLogs{}
		}
		b = &brokerLogs{epoch: epoch}
		r.brokers[id] = b
	}
	b.latest, b.waited = report, waited
	if report == nil || !report.Partial || len(b.logs) > maxReportedLogs {
		b.logs = nil
	}
	if report != nil && len(report.Logs) > 0 {
		if b.logs == nil {
			b.logs = make(map[partitionID]logreport.Log, len(report.Logs))
		}
		for _, l := range report.Logs {
			b.logs[partitionID{l.TopicID, l.Partition}] = l
		}
	}
	return first
}

// maxReportedLogs limits what the partial reports of one broker can accumulate.
const maxReportedLogs = 1_000_000

// of returns the reports of a broker's current registration, or nil if it has sent no heartbeat to
// this controller.
func (r *LogReports) of(img *metadata.Image, id protocol.NodeID) *brokerLogs {
	if r == nil {
		return &brokerLogs{}
	}
	b, ok := img.Broker(id)
	if logs := r.brokers[id]; ok && logs != nil && logs.epoch == b.Epoch {
		return logs
	}
	return nil
}

// eachReported calls change for the partitions in a broker's latest report, and returns
// the records that are not nil.
func eachReported(
	img *metadata.Image, env Env, id protocol.NodeID, change func(hosted, logreport.Log) *record.PartitionChange,
) (records []record.Record) {
	logs := env.Logs.of(img, id)
	if logs == nil || logs.latest == nil {
		return nil
	}
	changed := map[partitionID]bool{}
	for _, l := range logs.latest.Logs {
		key := partitionID{l.TopicID, l.Partition}
		at, err := replicaOn(img, id, l.TopicID, l.Partition)
		if err != nil || changed[key] {
			continue
		}
		if rec := change(at, l); rec != nil {
			records, changed[key] = append(records, rec), true
		}
	}
	return records
}

// disqualifyReported removes a broker from the replicas that count as complete, where its
// report says otherwise.
func disqualifyReported(img *metadata.Image, env Env, b *metadata.Broker) []record.Record {
	elr := elrEnabled(img)
	return eachReported(img, env, b.ID, func(at hosted, l logreport.Log) *record.PartitionChange {
		// Without ELR, the last member stays in the ISR even after an unclean shutdown.
		doubtful := !elr && b.Fenced && l.State&(logreport.Whole|logreport.Offline) == 0
		if !l.State.Has(logreport.Incomplete) && !doubtful {
			return nil
		}
		rec := record.NewPartitionChange(at.topic.ID, at.partition.ID)
		if !disqualify(rec, at.partition, b.ID) {
			return nil
		}
		rec.Cause = ofBroker(b.ID, describeLog(l))
		return rec
	})
}

// disqualify makes rec remove a replica from every list from which it could be elected
// without a comparison of logs. It reports whether the replica was in any.
func disqualify(rec *record.PartitionChange, p *metadata.Partition, id protocol.NodeID) bool {
	if p.Leader == protocol.NoNode && slices.Contains(p.ISR, id) {
		rec.ISR = notNil(clusterstate.Without(p.ISR, id))
	}
	if slices.Contains(p.ELR, id) {
		rec.ELR = notNil(clusterstate.Without(p.ELR, id))
	}
	if slices.Contains(p.LastKnownELR, id) {
		rec.LastKnownELR = notNil(clusterstate.Without(p.LastKnownELR, id))
	}
	return rec.ISR != nil || rec.ELR != nil || rec.LastKnownELR != nil
}

// electReported elects leaders for the partitions in a broker's latest report.
func electReported(img *metadata.Image, env Env, id protocol.NodeID) []record.Record {
	cache := activeRules(img, env, protocol.NoNode)
	return eachReported(img, env, id, func(at hosted, _ logreport.Log) *record.PartitionChange {
		if !leaderless(at.partition) {
			return nil
		}
		return partitionChange(at.topic.ID, at.partition, targetOf(at.partition), cache.of(at.topic))
	})
}

// describeLog formats a report for the cause of a record.
func describeLog(l logreport.Log) string {
	switch {
	case l.State.Has(logreport.Offline):
		return "its log cannot be opened"
	case l.State.Has(logreport.NewDirectory):
		return fmt.Sprintf("its log is in the new directory %s and ends at offset %d", l.Directory, l.LEO)
	case l.State.Has(logreport.Incomplete):
		return fmt.Sprintf("its log has lost records and ends at offset %d", l.LEO)
	case l.State.Has(logreport.Whole):
		return fmt.Sprintf("its log is whole and ends at offset %d", l.LEO)
	}
	return fmt.Sprintf("its log may have lost unsynced records and ends at offset %d", l.LEO)
}
