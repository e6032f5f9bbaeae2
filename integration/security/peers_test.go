//go:build integration

package security

import (
	"encoding/binary"
	"io"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
	"github.com/klamm/klamm/raftlog"
)

// Each probe reports whether a client got what only nodes may get. Votes and appends
// travel on the Raft stream, whose handler responds even to a preface that it refuses.
func TestOnlyNodesActAsPeers(t *testing.T) {
	t.Parallel()
	nodelog.Expect(t, nodelog.DeniedNodeRequest, nodelog.RefusedRaft)
	s := harness.NewSecurity(t, "SASL_SSL", "SCRAM-SHA-256")
	n := s.Start(harness.Authorizer...)
	w := n.World(s.Options("admin")...)
	w.CreateOn("t", []int32{1})
	w.Produce("t", "record")
	topicID := harness.Ask[*kmsg.MetadataResponse](w, harness.MetadataRequest("t")).Topics[0].TopicID
	allowAllButClusterAction(w, "User:alice")

	// fetch returns the partition's error code, or that of the whole response.
	fetch := func(address string, cfg client.Config, topic [16]byte) (protocol.Error, error) {
		req := requests.Fetch("", topic, requests.From(0, 0))
		req.ReplicaState.ID = 7
		resp, err := ask[*kmsg.FetchResponse](w, address, cfg, req)
		switch {
		case err != nil:
			return 0, err
		case resp.ErrorCode != 0:
			return protocol.Error(resp.ErrorCode), nil
		}
		return protocol.Error(resp.Topics[0].Partitions[0].ErrorCode), nil
	}
	probes := map[string]func(client.Config) bool{
		"open a Raft stream": func(cfg client.Config) bool {
			conn, err := client.DialStream(w.Within(), n.Controller, cfg)
			if err != nil {
				return false
			}
			defer conn.Close()
			_ = conn.SetDeadline(time.Now().Add(time.Minute))
			_, _ = conn.Write(append([]byte(raftlog.Preface), make([]byte, 64)...))
			response, _ := io.ReadAll(conn)
			return len(response) > 0
		},
		"fetch as a replica": func(cfg client.Config) bool {
			code, err := fetch(n.Address, cfg, topicID)
			return err == nil && code != protocol.ErrTopicAuthorizationFailed
		},
		"read the metadata log": func(cfg client.Config) bool {
			code, err := fetch(n.Controller, cfg, protocol.MetadataTopicID)
			return err == nil && code != protocol.ErrClusterAuthorizationFailed
		},
		"send an Envelope": func(cfg client.Config) bool {
			resp, err := ask[*kmsg.EnvelopeResponse](w, n.Controller, cfg, envelopeAsAdmin())
			return err == nil && protocol.Error(resp.ErrorCode) != protocol.ErrClusterAuthorizationFailed
		},
	}
	for action, probe := range probes {
		if !probe(as(s, harness.NodeUser)) {
			t.Errorf("a node cannot %s", action)
		}
		for who, cfg := range map[string]client.Config{
			"a plain text client":          clientConfig(nil, nil),
			"a client without a login":     clientConfig(s.TLS(harness.NodeUser), nil),
			"a node with a wrong password": clientConfig(s.TLS(harness.NodeUser), s.Login(harness.NodeUser, "wrong")),
			"a user without ClusterAction": as(s, "alice"),
		} {
			if probe(cfg) {
				t.Errorf("%s can %s", who, action)
			}
		}
	}
}

func allowAllButClusterAction(w *harness.World, principal string) {
	w.T.Helper()
	acls := []kmsg.CreateACLsRequestCreation{requests.Allow(kmsg.ACLResourceTypeTopic, "*", principal, kmsg.ACLOperationAll)}
	for _, op := range []kmsg.ACLOperation{kmsg.ACLOperationCreate, kmsg.ACLOperationAlter, kmsg.ACLOperationAlterConfigs} {
		acls = append(acls, requests.Allow(kmsg.ACLResourceTypeCluster, "kafka-cluster", principal, op))
	}
	clustertest.Allow(w, acls...)
}

// envelopeAsAdmin wraps a request in the name of a super user.
func envelopeAsAdmin() *kmsg.EnvelopeRequest {
	inner := harness.QuorumRequest(protocol.MetadataTopic, 0)
	req := &kmsg.EnvelopeRequest{RequestData: inner.AppendTo(protocol.AppendRequestHeader(nil, inner.Key(), inner.Version, 1, "test"))}
	// DefaultPrincipalData v0: two compact strings, tokenAuthenticated and no tagged fields.
	req.RequestPrincipal = append(binary.BigEndian.AppendUint16(nil, 0), "\x05User\x06admin\x00\x00"...)
	req.ClientHostAddress = []byte{127, 0, 0, 1}
	return req
}
