package decide

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// This file tracks the brokers' log directories, and the directory of each replica (KIP-858).

// AssignReplicasToDirs records the directories that a broker reports for its replicas, each
// independently. A replica in an offline directory leaves the ISR.
func AssignReplicasToDirs(
	img *metadata.Image, req *kmsg.AssignReplicasToDirsRequest, env Env,
) ([]record.Record, *kmsg.AssignReplicasToDirsResponse, error) {
	if !img.Level().HasDirectories() {
		return nil, nil, protocol.Errorf(protocol.ErrUnsupportedVersion, "Directory assignment is not supported yet.")
	}
	broker := protocol.NodeID(req.BrokerID)
	if _, err := checkBrokerEpoch(img, broker, protocol.BrokerEpoch(req.BrokerEpoch)); err != nil {
		return nil, nil, err
	}
	resp := kmsg.NewPtrAssignReplicasToDirsResponse()
	var records []record.Record
	var offline []hosted
	for i := range req.Directories {
		dir := &req.Directories[i]
		result := kmsg.NewAssignReplicasToDirsResponseDirectory()
		result.ID = dir.ID
		for j := range dir.Topics {
			topic := kmsg.NewAssignReplicasToDirsResponseDirectoryTopic()
			topic.TopicID = dir.Topics[j].TopicID
			for _, requested := range dir.Topics[j].Partitions {
				at, err := replicaOn(img, broker, topic.TopicID, requested.Partition)
				if err == nil {
					if rec := moveTo(img, at, broker, dir.ID); rec != nil {
						records = append(records, rec)
					}
					if !clusterstate.IsDirOnline(img, broker, dir.ID) {
						offline = append(offline, at)
					}
				}
				p := kmsg.NewAssignReplicasToDirsResponseDirectoryTopicPartition()
				p.Partition, p.ErrorCode = requested.Partition, int16(protocol.CodeOf(err))
				topic.Partitions = append(topic.Partitions, p)
			}
			result.Topics = append(result.Topics, topic)
		}
		resp.Directories = append(resp.Directories, result)
	}
	because(records, ofBroker(broker, "assigned the replica to a log directory"))
	return append(records, because(leaveISRsOf(img, env, broker, offline), ofBroker(broker, replicaWithdrawn))...), resp, nil
}

// replicaWithdrawn is the cause when a broker assigns single replicas to an offline directory. The request
// does not say why it does so.
const replicaWithdrawn = "withdrew the replica (full disk, damage or failure)"

// diskFailed is the cause when replicas in an offline directory leave their ISRs.
const diskFailed = "disk failed"

// replicaOn returns a partition, if the broker has a replica of it.
func replicaOn(img *metadata.Image, broker protocol.NodeID, topic protocol.UUID, partition int32) (hosted, error) {
	t, ok := img.TopicByID(topic)
	if !ok {
		return hosted{}, protocol.ErrUnknownTopicID
	}
	p, ok := t.Partition(partition)
	if !ok {
		return hosted{}, protocol.ErrUnknownTopicOrPartition
	}
	if !slices.Contains(p.Replicas, broker) {
		return hosted{}, protocol.ErrNotLeaderForPartition
	}
	return hosted{t, p}, nil
}

// moveTo records another directory of a replica. If the broker no longer has the previous
// one, the replica may have started empty, and so does not count as complete.
func moveTo(img *metadata.Image, at hosted, broker protocol.NodeID, dir protocol.UUID) record.Record {
	p := at.partition
	dirs := make([]protocol.UUID, len(p.Replicas))
	for i, id := range p.Replicas {
		switch {
		case id == broker:
			dirs[i] = dir
		case i < len(p.Directories):
			dirs[i] = p.Directories[i]
		}
	}
	if slices.Equal(dirs, p.Directories) {
		return nil
	}
	rec := record.NewPartitionChange(at.topic.ID, p.ID)
	rec.Directories = dirs
	want := targetOf(p)
	previous := want.directory(p, broker)
	if !reservedDir(previous) && !reservedDir(dir) && !clusterstate.IsDirOnline(img, broker, previous) && disqualify(rec, p, broker) {
		rec.Cause = fmt.Sprintf("the new directory %s replaces %s", dir, previous)
	}
	return rec
}

// loseDirs handles the offline directories in a heartbeat. Their replicas leave the ISRs, and then
// the directories are removed from the registration. If there are too many replicas, the next
// heartbeat, which lists the directories again, handles the rest.
func loseDirs(img *metadata.Image, b *metadata.Broker, req *kmsg.BrokerHeartbeatRequest, env Env) []record.Record {
	if !img.Level().HasDirectories() || len(req.OfflineLogDirs) == 0 {
		return nil
	}
	lost := uuids(req.OfflineLogDirs)
	left := slices.DeleteFunc(slices.Clone(b.LogDirs), func(dir protocol.UUID) bool { return slices.Contains(lost, dir) })
	if len(left) == len(b.LogDirs) {
		return nil
	}
	var leaving []hosted
	for t, p := range img.PartitionsOn(b.ID) {
		i := slices.Index(p.Replicas, b.ID)
		isInLostDir := i < len(p.Directories) && slices.Contains(lost, p.Directories[i])
		if isInLostDir && (p.Leader == b.ID || slices.Contains(p.ISR, b.ID)) {
			leaving = append(leaving, hosted{t, p})
		}
	}
	more := len(leaving) > env.maxPartitions()
	if more {
		leaving = leaving[:env.maxPartitions()]
	}
	records := leaveISRsOf(img, env, b.ID, leaving)
	if !more && len(left) > 0 { // a broker that loses its last directory shuts down instead
		records = append(records, &record.BrokerRegistrationChange{BrokerID: b.ID, BrokerEpoch: b.Epoch, LogDirs: left})
	}
	return because(records, ofBroker(b.ID, fmt.Sprintf("%s, %d of %d log directories left", diskFailed, len(left), len(b.LogDirs))))
}

// leaveISRsOf returns the changes that remove a running broker from the given partitions' ISRs.
func leaveISRsOf(img *metadata.Image, env Env, broker protocol.NodeID, leaving []hosted) []record.Record {
	cache := activeRules(img, env, broker)
	var records []record.Record
	for _, h := range leaving {
		want := targetOf(h.partition)
		want.isr = clusterstate.Without(h.partition.ISR, broker)
		if rec := partitionChange(h.topic.ID, h.partition, want, cache.of(h.topic)); rec != nil {
			records = append(records, rec)
		}
	}
	return records
}
