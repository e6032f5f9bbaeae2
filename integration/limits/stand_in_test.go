//go:build integration

package limits

import (
	"encoding/binary"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/rawconn"
)

// standIn relays the address of the fake brokers to the real one until the test ends, because
// clients send some requests to any broker.
func (q *quorum) standIn(broker *harness.Node) {
	q.T.Helper()
	rawconn.Relay{OnRequest: withoutNodeID}.Start(q.T, q.advertised, broker.Address)
}

// withoutNodeID removes from an ApiVersions request the node that the client expects (KIP-1242).
// The real broker would refuse it.
func withoutNodeID(_ net.Conn, frame []byte) []byte {
	req := kmsg.ApiVersionsRequest{Version: int16(binary.BigEndian.Uint16(frame[2:]))}
	if rawconn.KeyOf(frame) != kmsg.ApiVersions || req.Version < 5 {
		return frame
	}
	// The header has the key, the version, the correlation ID, the client ID and an empty list of tags.
	clientIDBytes := max(0, int(int16(binary.BigEndian.Uint16(frame[8:]))))
	body := 10 + clientIDBytes + 1
	if req.ReadFrom(frame[body:]) != nil {
		return frame
	}
	req.ClusterID, req.NodeID = nil, -1
	return req.AppendTo(frame[:body:body])
}
