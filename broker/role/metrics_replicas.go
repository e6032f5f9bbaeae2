package role

import (
	"fmt"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/telemetry"
)

// The metrics of Kafka's ReplicaManager, its fetchers and its partitions.
var (
	partitionCount  = host.Gauge("kafka_server_replicamanager_partitioncount", "Replicas on this broker.")
	leaderCount     = host.Gauge("kafka_server_replicamanager_leadercount", "Partitions that this broker leads.")
	offlineReplicas = host.Gauge("kafka_server_replicamanager_offlinereplicacount", "Replicas on this broker whose log directory has failed.")
	underReplicated = host.Gauge("kafka_server_replicamanager_underreplicatedpartitions", "Partitions led by this broker whose ISR is smaller than their replica set.")
	underMinISR     = host.Gauge("kafka_server_replicamanager_underminisrpartitioncount", "Partitions led by this broker whose ISR is below min.insync.replicas, so acks=all is refused.")
	atMinISR        = host.Gauge("kafka_server_replicamanager_atminisrpartitioncount", "Partitions led by this broker whose ISR is exactly at min.insync.replicas.")
	reassigning     = host.Gauge("kafka_server_replicamanager_reassigningpartitions", "Partitions led by this broker that are being reassigned.")
	isrShrinks      = host.Counter("kafka_server_replicamanager_isrshrinks_total", "ISR shrinks by leaders on this broker.")
	isrExpands      = host.Counter("kafka_server_replicamanager_isrexpands_total", "ISR expansions by leaders on this broker.")
	failedISR       = host.Counter("kafka_server_replicamanager_failedisrupdates_total", "Failed attempts to change an ISR.")
	maxLag          = host.Gauge("kafka_server_replicafetchermanager_maxlag", "Largest lag of a follower on this broker behind its leader's high watermark, in records.")
	replicaLag      = host.Gauge("kafka_server_fetcherlagmetrics_consumerlag", "Lag of a follower behind its leader's high watermark, in records.")
	oneReplicated   = host.Gauge("kafka_cluster_partition_underreplicated", "1 for each partition that underreplicatedpartitions counts.")
	oneMinISR       = host.Gauge("kafka_cluster_partition_underminisr", "1 if the ISR of a partition led by this broker is below min.insync.replicas, and otherwise 0.")
	oneAtMinISR     = host.Gauge("kafka_cluster_partition_atminisr", "1 if the ISR of a partition led by this broker is exactly at min.insync.replicas, and otherwise 0.")
	replicasCount   = host.Gauge("kafka_cluster_partition_replicascount", "Replicas of a partition led by this broker.")
)

// The rates of the replication throttles. In Kafka they are attributes of beans without a name.
var (
	throttledOut = host.Gauge("kafka_server_leaderreplication_byte_rate", "Bytes per second sent to throttled replicas.")
	throttledIn  = host.Gauge("kafka_server_followerreplication_byte_rate", "Bytes per second fetched by throttled replicas.")
)

// trafficOf lists the counters of BrokerTopicMetrics. The series without a label covers all topics.
var trafficOf = []struct {
	count  replica.Count
	family *telemetry.Family
}{
	{replica.BytesIn, brokerTopic("bytesin", "Bytes that producers wrote.")},
	{replica.BytesOut, brokerTopic("bytesout", "Bytes that consumers read.")},
	{replica.MessagesIn, brokerTopic("messagesin", "Records that producers wrote.")},
	{replica.Rejected, brokerTopic("bytesrejected", "Bytes of batches that were too large.")},
	{replica.Produces, brokerTopic("totalproducerequests", "Produce requests, once for each partition in them.")},
	{replica.ProducesFailed, brokerTopic("failedproducerequests", "Failed produce requests per partition, except for leadership, size, corruption and storage errors.")},
	{replica.Fetches, brokerTopic("totalfetchrequests", "Fetch responses, once for each partition in them.")},
	{replica.FetchesFailed, brokerTopic("failedfetchrequests", "Fetches of a partition that failed with an unexpected error.")},
	{replica.BadCRC, brokerTopic("invalidmessagecrcrecords", "Produced batches with a wrong CRC.")},
	{replica.BadMagic, brokerTopic("invalidmagicnumberrecords", "Produced batches whose magic is not 2.")},
	{replica.ReplicatedIn, brokerTopic("replicationbytesin", "Bytes fetched from leaders.")},
	{replica.ReplicatedOut, brokerTopic("replicationbytesout", "Bytes sent to followers.")},
	{replica.ReassignedIn, brokerTopic("reassignmentbytesin", "Bytes fetched for replicas that a reassignment adds.")},
	{replica.ReassignedOut, brokerTopic("reassignmentbytesout", "Bytes sent to replicas that a reassignment adds.")},
}

func brokerTopic(name, help string) *telemetry.Family {
	return host.Counter("kafka_server_brokertopicmetrics_"+name+"_total", help)
}

// The metrics of kafka.log, for each log and directory.
var (
	logEnd      = host.Gauge("kafka_log_log_logendoffset", "The offset that the next record gets.")
	logStart    = host.Gauge("kafka_log_log_logstartoffset", "The first readable offset.")
	logSize     = host.Gauge("kafka_log_log_size", "Bytes of records.")
	offlineDir  = host.Gauge("kafka_log_logmanager_logdirectoryoffline", "1 for a log directory that is offline.")
	offlineDirs = host.Gauge("kafka_log_logmanager_offlinelogdirectorycount", "Log directories that are offline.")
)

// Stalled replication, and the use of storage's budgets.
var (
	failedPartitions = host.Gauge("kafka_server_replicafetchermanager_failedpartitionscount", "Follower replicas that have failed to replicate for at least five seconds.")
	stalledReplica   = host.Gauge("klamm_replica_stalled", "1 for each replica that failedpartitionscount counts, with the error as the reason label.")
	producerStates   = host.Gauge("klamm_storage_producer_states", "Pairs of producer ID and partition in memory.")
	openFiles        = host.Gauge("klamm_storage_open_files", "File descriptors that partition logs have open.")
)

func replicaFamilies() []*telemetry.Family {
	families := []*telemetry.Family{
		partitionCount, leaderCount, offlineReplicas, underReplicated, underMinISR, atMinISR, reassigning,
		isrShrinks, isrExpands, failedISR, maxLag, replicaLag, oneReplicated, oneMinISR, oneAtMinISR, replicasCount,
	}
	for _, t := range trafficOf {
		families = append(families, t.family)
	}
	return families
}

func (s *services) emitReplication(emit telemetry.Emit) {
	stalls := s.fetchers.Stalls()
	emit(failedPartitions, float64(len(stalls)), "clientId", "Replica")
	for _, stall := range stalls {
		emit(stalledReplica, 1, append(labelsOf(stall.TopicPartition), "reason", stall.Reason)...)
	}
	emit(throttledOut, s.throttles.leader.BytesPerSecond())
	emit(throttledIn, s.throttles.follower.BytesPerSecond())
}

func (s *services) emitReplicas(emit telemetry.Emit) {
	stats := s.replicas.Stats()
	for family, n := range map[*telemetry.Family]int{
		partitionCount: stats.Partitions, leaderCount: stats.Leaders, offlineReplicas: stats.Offline, reassigning: stats.Reassigning,
		underReplicated: len(stats.UnderReplicated), underMinISR: len(stats.UnderMinISR), atMinISR: stats.AtMinISR,
	} {
		emit(family, float64(n))
	}
	shrinks, expands, failed := s.replicas.ISRChanges()
	emit(isrShrinks, float64(shrinks))
	emit(isrExpands, float64(expands))
	emit(failedISR, float64(failed))
	emit(maxLag, float64(stats.MaxLag), "clientId", "Replica")
	for _, lag := range stats.Lags {
		emit(replicaLag, float64(lag.Records), append(labelsOf(lag.TopicPartition), "clientId", fmt.Sprintf("ReplicaFetcherThread-0-%d", lag.Leader))...)
	}
	for _, tp := range stats.UnderReplicated {
		emit(oneReplicated, 1, labelsOf(tp)...)
	}
	for _, p := range stats.Led {
		labels := labelsOf(p.TopicPartition)
		emit(replicasCount, float64(p.Replicas), labels...)
		emit(oneMinISR, host.OneIf(p.InSync < p.MinInSync), labels...)
		emit(oneAtMinISR, host.OneIf(p.InSync == p.MinInSync), labels...)
	}
	for _, t := range trafficOf {
		emit(t.family, float64(s.replicas.Traffic().Of(t.count)))
		for _, topic := range stats.Topics {
			if n, ok := topic.Of(t.count); ok && n > 0 {
				emit(t.family, float64(n), "topic", topic.Topic)
			}
		}
	}
}

func (s *services) emitLogs(emit telemetry.Emit) {
	emit(producerStates, float64(s.store.ProducerStates()))
	emit(openFiles, float64(s.store.OpenFiles()))
	for tp, log := range s.store.Logs() {
		labels := labelsOf(tp)
		emit(logEnd, float64(log.LEO()), labels...)
		emit(logStart, float64(log.LogStartOffset()), labels...)
		emit(logSize, float64(log.Size()), labels...)
	}
	var failed float64
	for _, dir := range s.store.Dirs() {
		offline := host.OneIf(dir.Err() != nil)
		emit(offlineDir, offline, "logDirectory", dir.Path())
		failed += offline
	}
	emit(offlineDirs, failed)
}
