package access

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// The rules of share groups check the group. The handlers check the topics, because a share
// session, or a request for all offsets, has topics that the request does not name.

func shareFetch(c *check, req *kmsg.ShareFetchRequest) verdict {
	return asShareMember(c, req, req.GroupID)
}

func shareAcknowledge(c *check, req *kmsg.ShareAcknowledgeRequest) verdict {
	return asShareMember(c, req, req.GroupID)
}

func asShareMember(c *check, req kmsg.Request, group *string) verdict {
	if group == nil {
		return refuse(req, protocol.ErrInvalidRequest)
	}
	return require(req, c.denyGroup(read, *group))
}

func describeShareOffsets(c *check, req *kmsg.DescribeShareGroupOffsetsRequest) verdict {
	type group = kmsg.DescribeShareGroupOffsetsResponseGroup
	return perItem(req, &req.Groups, func(r *kmsg.DescribeShareGroupOffsetsResponse) *[]group { return &r.Groups },
		func(g kmsg.DescribeShareGroupOffsetsRequestGroup) protocol.Error {
			return c.denyGroup(describe, g.GroupID)
		})
}

func alterShareOffsets(c *check, req *kmsg.AlterShareGroupOffsetsRequest) verdict {
	return require(req, c.denyGroup(read, req.GroupID))
}

func deleteShareOffsets(c *check, req *kmsg.DeleteShareGroupOffsetsRequest) verdict {
	return require(req, c.denyGroup(remove, req.GroupID))
}
