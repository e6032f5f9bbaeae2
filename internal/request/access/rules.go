package access

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/protocol"
)

const (
	read            = kmsg.ACLOperationRead
	write           = kmsg.ACLOperationWrite
	create          = kmsg.ACLOperationCreate
	remove          = kmsg.ACLOperationDelete
	alter           = kmsg.ACLOperationAlter
	describe        = kmsg.ACLOperationDescribe
	clusterAction   = kmsg.ACLOperationClusterAction
	describeConfigs = kmsg.ACLOperationDescribeConfigs
	alterConfigs    = kmsg.ACLOperationAlterConfigs
)

// open are the APIs that everybody may use on any listener, even before the ACLs are loaded.
var open = []kmsg.Key{kmsg.ApiVersions, kmsg.SASLHandshake, kmsg.SASLAuthenticate, kmsg.GetTelemetrySubscriptions, kmsg.PushTelemetry}

// rules has the rule of every other API.
var rules = map[protocol.ListenerKind]map[kmsg.Key]rule{
	protocol.BrokerListener: {
		kmsg.Produce:              typed(produce),
		kmsg.Fetch:                typed(fetch),
		kmsg.ListOffsets:          typed(listOffsets),
		kmsg.OffsetForLeaderEpoch: typed(offsetForLeaderEpoch),
		kmsg.DeleteRecords:        typed(deleteRecords),
		kmsg.DescribeProducers:    typed(describeProducers),
		kmsg.InitProducerID:       typed(initProducerID),

		kmsg.FindCoordinator: typed(findCoordinator),
		kmsg.JoinGroup:       asMember(func(r *kmsg.JoinGroupRequest) string { return r.Group }),
		kmsg.SyncGroup:       asMember(func(r *kmsg.SyncGroupRequest) string { return r.Group }),
		kmsg.Heartbeat:       asMember(func(r *kmsg.HeartbeatRequest) string { return r.Group }),
		kmsg.LeaveGroup:      asMember(func(r *kmsg.LeaveGroupRequest) string { return r.Group }),
		kmsg.DescribeGroups:  typed(describeGroups),
		kmsg.ListGroups:      listGroups,
		kmsg.DeleteGroups:    typed(deleteGroups),
		kmsg.OffsetCommit:    typed(offsetCommit),
		kmsg.OffsetFetch:     typed(offsetFetch),
		kmsg.OffsetDelete:    typed(offsetDelete),

		kmsg.ConsumerGroupHeartbeat:                typed(consumerHeartbeat),
		kmsg.ConsumerGroupDescribe:                 typed(describeConsumerGroups),
		kmsg.ShareGroupHeartbeat:                   typed(shareHeartbeat),
		kmsg.ShareGroupDescribe:                    typed(describeShareGroups),
		kmsg.StreamsGroupHeartbeat:                 typed(streamsHeartbeat),
		kmsg.StreamsGroupDescribe:                  typed(describeStreamsGroups),
		kmsg.StreamsGroupTopologyDescriptionUpdate: asMember(func(r *kmsg.StreamsGroupTopologyDescriptionUpdateRequest) string { return r.Group }),

		kmsg.ShareFetch:                 typed(shareFetch),
		kmsg.ShareAcknowledge:           typed(shareAcknowledge),
		kmsg.DescribeShareGroupOffsets:  typed(describeShareOffsets),
		kmsg.AlterShareGroupOffsets:     typed(alterShareOffsets),
		kmsg.DeleteShareGroupOffsets:    typed(deleteShareOffsets),
		kmsg.InitializeShareGroupState:  cluster(clusterAction),
		kmsg.ReadShareGroupState:        cluster(clusterAction),
		kmsg.WriteShareGroupState:       cluster(clusterAction),
		kmsg.DeleteShareGroupState:      cluster(clusterAction),
		kmsg.ReadShareGroupStateSummary: cluster(clusterAction),

		kmsg.AddPartitionsToTxn:   typed(addPartitionsToTxn),
		kmsg.AddOffsetsToTxn:      typed(addOffsetsToTxn),
		kmsg.EndTxn:               typed(endTxn),
		kmsg.WriteTxnMarkers:      writeTxnMarkers,
		kmsg.TxnOffsetCommit:      typed(txnOffsetCommit),
		kmsg.DescribeTransactions: typed(describeTransactions),
		kmsg.ListTransactions:     typed(listTransactions),

		kmsg.Metadata:                byHandler,
		kmsg.DescribeTopicPartitions: byHandler,
		kmsg.DescribeCluster:         byHandler,
		kmsg.CreateDelegationToken:   byHandler,
		kmsg.DescribeDelegationToken: byHandler,

		kmsg.DescribeConfigs:              typed(describeConfigResources),
		kmsg.AlterConfigs:                 typed(replaceConfigs),
		kmsg.IncrementalAlterConfigs:      changeConfigs(alterConfigs),
		kmsg.ListConfigResources:          cluster(describeConfigs),
		kmsg.DescribeClientQuotas:         cluster(describeConfigs),
		kmsg.DescribeACLs:                 cluster(describe),
		kmsg.DescribeUserSCRAMCredentials: cluster(describe),
		kmsg.DescribeLogDirs:              clusterOrNode(describe),
		kmsg.AlterReplicaLogDirs:          cluster(alter),

		kmsg.CreateTopics:               byController,
		kmsg.DeleteTopics:               byController,
		kmsg.CreatePartitions:           byController,
		kmsg.ElectLeaders:               byController,
		kmsg.AlterPartitionAssignments:  byController,
		kmsg.ListPartitionReassignments: byController,
		kmsg.CreateACLs:                 byController,
		kmsg.DeleteACLs:                 byController,
		kmsg.AlterClientQuotas:          byController,
		kmsg.AlterUserSCRAMCredentials:  byController,
		kmsg.RenewDelegationToken:       byController,
		kmsg.ExpireDelegationToken:      byController,
		kmsg.UpdateFeatures:             byController,
		kmsg.DescribeQuorum:             byController,
		kmsg.AddRaftVoter:               byController,
		kmsg.RemoveRaftVoter:            byController,
		kmsg.UnregisterBroker:           byController,
		kmsg.UnregisterController:       byController,
	},
	protocol.ControllerListener: {
		kmsg.Envelope:               cluster(clusterAction),
		kmsg.Fetch:                  fetchMetadataLog,
		kmsg.FetchSnapshot:          cluster(clusterAction),
		kmsg.BrokerRegistration:     cluster(clusterAction),
		kmsg.BrokerHeartbeat:        cluster(clusterAction),
		kmsg.ControllerRegistration: cluster(clusterAction),
		kmsg.AllocateProducerIDs:    cluster(clusterAction),
		kmsg.AlterPartition:         cluster(clusterAction),
		kmsg.AssignReplicasToDirs:   cluster(clusterAction),
		kmsg.UpdateRaftVoter:        cluster(clusterAction),

		kmsg.CreateTopics:               typed(createTopics),
		kmsg.DeleteTopics:               typed(deleteTopics),
		kmsg.CreatePartitions:           typed(createPartitions),
		kmsg.ElectLeaders:               clusterOrNode(alter),
		kmsg.AlterPartitionAssignments:  typed(reassignPartitions),
		kmsg.ListPartitionReassignments: cluster(describe),

		kmsg.DescribeConfigs:           typed(describeConfigResources),
		kmsg.AlterConfigs:              typed(replaceConfigs),
		kmsg.IncrementalAlterConfigs:   changeConfigs(clusterAction),
		kmsg.AlterClientQuotas:         cluster(alterConfigs),
		kmsg.DescribeACLs:              cluster(describe),
		kmsg.CreateACLs:                cluster(alter),
		kmsg.DeleteACLs:                cluster(alter),
		kmsg.AlterUserSCRAMCredentials: cluster(alter),
		kmsg.CreateDelegationToken:     byHandler,
		kmsg.RenewDelegationToken:      byHandler,
		kmsg.ExpireDelegationToken:     byHandler,

		kmsg.DescribeCluster:      cluster(alter),
		kmsg.DescribeQuorum:       clusterOrNode(describe),
		kmsg.UpdateFeatures:       typed(updateFeatures),
		kmsg.AddRaftVoter:         cluster(alter),
		kmsg.RemoveRaftVoter:      cluster(alter),
		kmsg.UnregisterBroker:     cluster(alter),
		kmsg.UnregisterController: cluster(alter),
	},
}

// cluster is the rule of an API that needs one operation on the cluster.
func cluster(op kmsg.ACLOperation) rule {
	return func(c *check, body kmsg.Request) verdict {
		if !c.onCluster(op) {
			return refuse(body, protocol.ErrClusterAuthorizationFailed)
		}
		return verdict{}
	}
}

// clusterOrNode is cluster for an API that brokers also use under their own principal. Kafka
// requires op of them too, but ClusterAction already lets its holder act as any principal.
func clusterOrNode(op kmsg.ACLOperation) rule {
	ofClient := cluster(op)
	return func(c *check, body kmsg.Request) verdict {
		if c.allowedAsNode(op, kmsg.ACLResourceTypeCluster, auth.ClusterName) {
			return verdict{}
		}
		return ofClient(c, body)
	}
}

// byController is the rule of an API that a broker only forwards. The controller's rule applies.
func byController(*check, kmsg.Request) verdict { return verdict{} }

// byHandler is the rule of an API whose handler finds the resources, and asks
// Request.Permissions about each.
func byHandler(*check, kmsg.Request) verdict { return verdict{} }
