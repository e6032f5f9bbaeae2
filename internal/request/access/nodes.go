package access

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/wire/liveness"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// IsBetweenNodes reports whether a request is of a kind that nodes send to each other. Such a request takes no turn
// and counts toward no quota. Any client can send it, so the caller must also check for ClusterAction.
func IsBetweenNodes(req *server.Request) bool {
	switch body := req.Body.(type) {
	case *kmsg.ApiVersionsRequest:
		// A node's handshake names the peer that it expects (KIP-1242). A delay after it would hold up the first ping.
		isHandshake := body.ClientSoftwareName == "klamm" && body.ClusterID != nil
		return isHandshake || liveness.IsPing(&body.UnknownTags)
	case *kmsg.FetchRequest:
		replica := body.ReplicaID
		if body.Version >= 15 {
			replica = body.ReplicaState.ID
		}
		return replica >= 0 || replica == protocol.DebuggingReplica || req.Conn.Kind == protocol.ControllerListener
	case *kmsg.ListOffsetsRequest:
		return body.ReplicaID >= 0 || body.ReplicaID == protocol.DebuggingReplica
	case *kmsg.OffsetForLeaderEpochRequest:
		return body.ReplicaID >= 0
	case *kmsg.AddPartitionsToTxnRequest:
		return body.Version >= 4
	case *kmsg.WriteTxnMarkersRequest, *kmsg.EnvelopeRequest, *kmsg.FetchSnapshotRequest, *kmsg.BrokerRegistrationRequest, *kmsg.BrokerHeartbeatRequest,
		*kmsg.ControllerRegistrationRequest, *kmsg.AllocateProducerIDsRequest, *kmsg.AlterPartitionRequest,
		*kmsg.AssignReplicasToDirsRequest, *kmsg.UpdateRaftVoterRequest,
		*kmsg.InitializeShareGroupStateRequest, *kmsg.ReadShareGroupStateRequest, *kmsg.WriteShareGroupStateRequest,
		*kmsg.DeleteShareGroupStateRequest, *kmsg.ReadShareGroupStateSummaryRequest:
		return true
	}
	return false
}

// MayActAsNode reports whether a client has ClusterAction, and whether that is by name, as a super user or
// through an ACL. A nil Guard allows everything. Unlike a request's check, this neither waits nor logs.
func (g *Guard) MayActAsNode(conn *server.Conn) (isAllowed, isNamed bool) {
	switch {
	case g == nil:
		return true, false
	case !wait.IsClosed(g.cfg.Loaded):
		isSuperUser := g.cfg.Authorizer.IsSuperUser(conn.Principal)
		return isSuperUser, isSuperUser
	}
	client := auth.Client{Principal: conn.Principal, Address: conn.Address()}
	decision := g.decide(g.cfg.Image(), client, question{kmsg.ACLOperationClusterAction, kmsg.ACLResourceTypeCluster, auth.ClusterName})
	return decision.Allowed, decision.Allowed && decision.Reason != auth.NoACL
}

// serveOpen is the rule of the APIs that every client may use. A request without Permissions counts as allowed
// to do everything, so a ping from a client without ClusterAction gets Permissions that deny it.
func (g *Guard) serveOpen(ctx context.Context, req *server.Request, handle server.Handler) server.Answer {
	if IsBetweenNodes(req) {
		if isAllowed, _ := g.MayActAsNode(req.Conn); !isAllowed {
			req.Permissions = noPermissions{}
		}
	}
	return handle(ctx, req)
}

// noPermissions denies every operation, and logs nothing.
type noPermissions struct{}

func (noPermissions) Authorize(kmsg.ACLOperation, kmsg.ACLResourceType, string) bool { return false }

func (noPermissions) Allows(kmsg.ACLOperation, kmsg.ACLResourceType, string) bool { return false }
