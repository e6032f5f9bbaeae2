package access

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/internal/request/refusal"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/protocol"
)

// createTopics returns a new topic's configs only to a client that may describe them.
func createTopics(c *check, req *kmsg.CreateTopicsRequest) verdict {
	if slices.ContainsFunc(req.Topics, func(t kmsg.CreateTopicsRequestTopic) bool { return wire.Mirror.In(&t.UnknownTags) }) {
		return require(req, c.denyMirrors())
	}
	if slices.ContainsFunc(req.Topics, func(t kmsg.CreateTopicsRequestTopic) bool { return wire.Origin.In(&t.UnknownTags) }) {
		return require(req, c.denyBackups()) // a restore can read any topic of any backup
	}
	var v verdict
	if !c.hasCluster(create) {
		v = perItem(req, &req.Topics, func(r *kmsg.CreateTopicsResponse) *[]kmsg.CreateTopicsResponseTopic { return &r.Topics },
			func(t kmsg.CreateTopicsRequestTopic) protocol.Error { return c.denyTopic(create, t.Topic) })
	}
	return v.after(amend(func(resp *kmsg.CreateTopicsResponse) {
		for i := range resp.Topics {
			if t := &resp.Topics[i]; t.ErrorCode == 0 && !c.Allows(describeConfigs, kmsg.ACLResourceTypeTopic, t.Topic) {
				t.ConfigErrorCode, t.NumPartitions, t.ReplicationFactor = int16(protocol.ErrTopicAuthorizationFailed), -1, -1
				t.Configs = []kmsg.CreateTopicsResponseTopicConfig{}
			}
		}
	}))
}

// denyBackups authorizes the steps of a backup or a restore, which operators and brokers take.
func (c *check) denyBackups() protocol.Error {
	if c.Allows(clusterAction, kmsg.ACLResourceTypeCluster, auth.ClusterName) {
		return protocol.None
	}
	return c.deny(alter, kmsg.ACLResourceTypeCluster, auth.ClusterName)
}

// denyMirrors authorizes the steps of a mirror, which operators and brokers take.
func (c *check) denyMirrors() protocol.Error {
	if c.hasCluster(clusterAction) || (c.onCluster(alter) && c.onCluster(alterConfigs)) {
		return protocol.None
	}
	return protocol.ErrClusterAuthorizationFailed
}

// updateFeatures lets a broker finalize klamm.remote.version for its first recovery point.
func updateFeatures(c *check, req *kmsg.UpdateFeaturesRequest) verdict {
	if u := req.FeatureUpdates; len(u) == 1 && u[0].Feature == feature.Remote && u[0].MaxVersionLevel == 1 {
		return require(req, c.denyBackups())
	}
	return cluster(alter)(c, req)
}

func createPartitions(c *check, req *kmsg.CreatePartitionsRequest) verdict {
	return perItem(req, &req.Topics, func(r *kmsg.CreatePartitionsResponse) *[]kmsg.CreatePartitionsResponseTopic { return &r.Topics },
		func(t kmsg.CreatePartitionsRequestTopic) protocol.Error {
			if wire.Mirror.In(&t.UnknownTags) {
				return c.denyMirrors()
			}
			return c.denyTopic(alter, t.Topic)
		})
}

func deleteTopics(c *check, req *kmsg.DeleteTopicsRequest) verdict {
	if c.hasCluster(remove) {
		return verdict{}
	}
	list := func(r *kmsg.DeleteTopicsResponse) *[]kmsg.DeleteTopicsResponseTopic { return &r.Topics }
	if req.Version < 6 {
		return perItem(req, &req.TopicNames, list, c.denyDeletion)
	}
	denied := extract(&req.Topics, func(t kmsg.DeleteTopicsRequestTopic) protocol.Error {
		switch {
		case (t.Topic == nil) == (t.TopicID == protocol.ZeroUUID):
			return protocol.None // the handler refuses both a name and an id, or neither
		case t.Topic != nil:
			return c.denyDeletion(*t.Topic)
		}
		return c.denyTopicRef(remove, true, "", t.TopicID)
	}, func(t kmsg.DeleteTopicsRequestTopic, code int16) kmsg.DeleteTopicsResponseTopic {
		if topic, ok := c.img.TopicByID(t.TopicID); ok && !c.hides(topic.Name) {
			t.Topic = &topic.Name
		}
		return refusal.DeletedTopic(t, code, nil)
	})
	return amend(func(resp *kmsg.DeleteTopicsResponse) { resp.Topics = append(resp.Topics, denied...) })
}

// denyDeletion tells that a topic is missing to a client that may describe it.
func (c *check) denyDeletion(name string) protocol.Error {
	if code := c.denyTopic(describe, name); code != protocol.None {
		return code
	}
	if _, exists := c.img.Topic(name); !exists && !c.Allows(remove, kmsg.ACLResourceTypeTopic, name) {
		return protocol.ErrUnknownTopicOrPartition
	}
	return c.denyTopic(remove, name)
}

// denyConfigs authorizes the configs of a resource. Those of anything but a topic or a group
// belong to the cluster.
func (c *check) denyConfigs(op kmsg.ACLOperation, kind kmsg.ConfigResourceType, name string) protocol.Error {
	switch int8(kind) {
	case metadata.ResourceTopic:
		return c.denyTopic(op, name)
	case metadata.ResourceGroup:
		return c.denyGroup(op, name)
	}
	return c.deny(op, kmsg.ACLResourceTypeCluster, auth.ClusterName)
}

func describeConfigResources(c *check, req *kmsg.DescribeConfigsRequest) verdict {
	return perItem(req, &req.Resources, func(r *kmsg.DescribeConfigsResponse) *[]kmsg.DescribeConfigsResponseResource { return &r.Resources },
		func(r kmsg.DescribeConfigsRequestResource) protocol.Error {
			return c.denyConfigs(describeConfigs, r.ResourceType, r.ResourceName)
		})
}

func replaceConfigs(c *check, req *kmsg.AlterConfigsRequest) verdict {
	return perItem(req, &req.Resources, func(r *kmsg.AlterConfigsResponse) *[]kmsg.AlterConfigsResponseResource { return &r.Resources },
		func(r kmsg.AlterConfigsRequestResource) protocol.Error {
			return c.denyConfigs(alterConfigs, r.ResourceType, r.ResourceName)
		})
}

// changeConfigs is the rule of IncrementalAlterConfigs. Log levels need loggerOp on the cluster.
func changeConfigs(loggerOp kmsg.ACLOperation) rule {
	list := func(r *kmsg.IncrementalAlterConfigsResponse) *[]kmsg.IncrementalAlterConfigsResponseResource {
		return &r.Resources
	}
	return typed(func(c *check, req *kmsg.IncrementalAlterConfigsRequest) verdict {
		return perItem(req, &req.Resources, list, func(r kmsg.IncrementalAlterConfigsRequestResource) protocol.Error {
			if int8(r.ResourceType) == metadata.ResourceBrokerLogger {
				return c.denyConfigs(loggerOp, r.ResourceType, r.ResourceName)
			}
			if wire.Mirror.In(&r.UnknownTags) {
				return c.denyMirrors()
			}
			if wire.Origin.In(&r.UnknownTags) && len(r.Configs) == 0 {
				return c.denyBackups()
			}
			return c.denyConfigs(alterConfigs, r.ResourceType, r.ResourceName)
		})
	})
}

// reassignPartitions lets only a broker send the steps of the balancer.
func reassignPartitions(c *check, req *kmsg.AlterPartitionAssignmentsRequest) verdict {
	var hasSteps, hasOthers bool
	for _, t := range req.Topics {
		for i := range t.Partitions {
			isStep := wire.Balancer.In(&t.Partitions[i].UnknownTags)
			hasSteps, hasOthers = hasSteps || isStep, hasOthers || !isStep
		}
	}
	if (hasSteps && !c.onCluster(clusterAction)) || ((hasOthers || !hasSteps) && !c.onCluster(alter)) {
		return refuse(req, protocol.ErrClusterAuthorizationFailed)
	}
	return verdict{}
}
