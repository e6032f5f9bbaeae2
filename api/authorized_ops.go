package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/protocol/server"
)

// What a client may do, as DescribeCluster, Metadata and DescribeGroups report
// it: a set bit per code of AclOperation. Without an authorizer everything that
// makes sense for the kind of resource is allowed.
const (
	// OperationsNotAsked is the answer where the client did not ask.
	OperationsNotAsked int32 = -1 << 31

	// ClusterOperations are create (5), alter (7), describe (8), cluster action
	// (9), describe configs (10), alter configs (11) and idempotent write (12).
	ClusterOperations int32 = 1<<5 | 1<<7 | 1<<8 | 1<<9 | 1<<10 | 1<<11 | 1<<12

	// TopicOperations are read (3), write (4), create (5), delete (6), alter (7),
	// describe (8), describe configs (10) and alter configs (11).
	TopicOperations int32 = 1<<3 | 1<<4 | 1<<5 | 1<<6 | 1<<7 | 1<<8 | 1<<10 | 1<<11

	// GroupOperations are read (3), delete (6), describe (8), describe configs
	// (10) and alter configs (11).
	GroupOperations int32 = 1<<3 | 1<<6 | 1<<8 | 1<<10 | 1<<11
)

// AuthorizedOperations returns those of the operations on a resource that the client of a
// request may perform.
func AuthorizedOperations(req *server.Request, operations int32, kind kmsg.ACLResourceType, name string) int32 {
	if req.Permissions == nil {
		return operations
	}
	for op := kmsg.ACLOperationRead; operations>>op != 0; op++ {
		if bit := int32(1) << op; operations&bit != 0 && !req.Allows(op, kind, name) {
			operations &^= bit
		}
	}
	return operations
}

// AuthorizedClusterOperations is AuthorizedOperations for the cluster. Only a client that may
// describe the cluster learns them.
func AuthorizedClusterOperations(req *server.Request) int32 {
	if !req.Allows(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeCluster, auth.ClusterName) {
		return 0
	}
	return AuthorizedOperations(req, ClusterOperations, kmsg.ACLResourceTypeCluster, auth.ClusterName)
}
