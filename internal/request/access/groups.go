package access

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/request/refusal"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

func findCoordinator(c *check, req *kmsg.FindCoordinatorRequest) verdict {
	const group, transaction, share = 0, 1, 2
	deny := func(key string) protocol.Error {
		switch req.CoordinatorType {
		case group:
			if mirrorstate.IsActive(c.img) && (c.hasCluster(clusterAction) || (c.hasCluster(alter) && c.hasCluster(alterConfigs))) {
				return protocol.None // a broker or a promotion copies offsets
			}
			return c.denyGroup(describe, key)
		case transaction:
			return c.denyTransaction(describe, key)
		case share:
			return c.deny(clusterAction, kmsg.ACLResourceTypeCluster, auth.ClusterName)
		}
		return protocol.None // the handler refuses an unknown type
	}
	if req.Version < 4 {
		return require(req, deny(req.CoordinatorKey))
	}
	return perItem(req, &req.CoordinatorKeys,
		func(r *kmsg.FindCoordinatorResponse) *[]kmsg.FindCoordinatorResponseCoordinator {
			return &r.Coordinators
		}, deny)
}

// asMember is the rule of the requests of a group's members.
func asMember[R kmsg.Request](group func(R) string) rule {
	return typed(func(c *check, req R) verdict { return require(req, c.denyGroup(read, group(req))) })
}

func describeGroups(c *check, req *kmsg.DescribeGroupsRequest) verdict {
	return perItem(req, &req.Groups, func(r *kmsg.DescribeGroupsResponse) *[]kmsg.DescribeGroupsResponseGroup { return &r.Groups },
		func(group string) protocol.Error { return c.denyGroup(describe, group) })
}

func deleteGroups(c *check, req *kmsg.DeleteGroupsRequest) verdict {
	return perItem(req, &req.Groups, func(r *kmsg.DeleteGroupsResponse) *[]kmsg.DeleteGroupsResponseGroup { return &r.Groups },
		func(group string) protocol.Error { return c.denyGroup(remove, group) })
}

func listGroups(c *check, _ kmsg.Request) verdict {
	if c.hasCluster(describe) {
		return verdict{}
	}
	return amend(func(resp *kmsg.ListGroupsResponse) {
		resp.Groups = slices.DeleteFunc(resp.Groups, func(g kmsg.ListGroupsResponseGroup) bool {
			return !c.Allows(describe, kmsg.ACLResourceTypeGroup, g.Group)
		})
	})
}

// offsetsByID is the version from which OffsetCommit and OffsetFetch name topics by id.
const offsetsByID = 10

func offsetCommit(c *check, req *kmsg.OffsetCommitRequest) verdict {
	if wire.Mirror.In(&req.UnknownTags) {
		return require(req, c.denyMirrors())
	}
	if code := c.denyGroup(read, req.Group); code != protocol.None {
		return refuse(req, code)
	}
	return perItem(req, &req.Topics, func(r *kmsg.OffsetCommitResponse) *[]kmsg.OffsetCommitResponseTopic { return &r.Topics },
		func(t kmsg.OffsetCommitRequestTopic) protocol.Error {
			return c.denyTopicRef(read, req.Version >= offsetsByID, t.Topic, t.TopicID)
		})
}

func offsetDelete(c *check, req *kmsg.OffsetDeleteRequest) verdict {
	if code := c.denyGroup(remove, req.Group); code != protocol.None {
		return refuse(req, code)
	}
	denied := extract(&req.Topics, func(t kmsg.OffsetDeleteRequestTopic) protocol.Error { return c.denyTopic(read, t.Topic) }, refusal.OffsetDeleteTopic)
	return amend(func(resp *kmsg.OffsetDeleteResponse) {
		if resp.ErrorCode == 0 {
			resp.Topics = append(resp.Topics, denied...)
		}
	})
}

// offsetFetch also filters the response, since a request without topics asks for all of them.
func offsetFetch(c *check, req *kmsg.OffsetFetchRequest) verdict {
	if req.Version >= 8 {
		return offsetFetchOfGroups(c, req)
	}
	if code := c.denyGroup(describe, req.Group); code != protocol.None {
		return refuse(req, code)
	}
	denied := extract(&req.Topics, func(t kmsg.OffsetFetchRequestTopic) protocol.Error { return c.denyTopic(describe, t.Topic) }, refusal.OffsetFetchTopic)
	return amend(func(resp *kmsg.OffsetFetchResponse) {
		resp.Topics = slices.DeleteFunc(resp.Topics, func(t kmsg.OffsetFetchResponseTopic) bool { return c.hides(t.Topic) })
		if resp.ErrorCode == 0 || req.Version < 2 {
			resp.Topics = append(resp.Topics, denied...)
		}
	})
}

func offsetFetchOfGroups(c *check, req *kmsg.OffsetFetchRequest) verdict {
	groups := perItem(req, &req.Groups, func(r *kmsg.OffsetFetchResponse) *[]kmsg.OffsetFetchResponseGroup { return &r.Groups },
		func(g kmsg.OffsetFetchRequestGroup) protocol.Error { return c.denyGroup(describe, g.Group) })
	denied := make([][]kmsg.OffsetFetchResponseGroupTopic, len(req.Groups))
	for i := range req.Groups {
		denied[i] = extract(&req.Groups[i].Topics, func(t kmsg.OffsetFetchRequestGroupTopic) protocol.Error {
			return c.denyTopicRef(describe, req.Version >= offsetsByID, t.Topic, t.TopicID)
		}, refusal.OffsetFetchGroupTopic)
	}
	return groups.after(amend(func(resp *kmsg.OffsetFetchResponse) {
		visible := make(map[string][]kmsg.OffsetFetchResponseGroupTopic) // repeated groups share one list
		for i := range resp.Groups {                                     // in the order of the request
			switch g := &resp.Groups[i]; {
			case g.ErrorCode != 0:
			case req.Groups[i].Topics != nil:
				g.Topics = append(g.Topics, denied[i]...)
			default:
				if _, ok := visible[g.Group]; !ok {
					visible[g.Group] = slices.DeleteFunc(g.Topics, func(t kmsg.OffsetFetchResponseGroupTopic) bool { return c.hides(t.Topic) })
				}
				g.Topics = visible[g.Group]
			}
		}
	}))
}

// hides reports whether listings leave a topic out.
func (c *check) hides(topic string) bool {
	return !c.Allows(describe, kmsg.ACLResourceTypeTopic, topic)
}
