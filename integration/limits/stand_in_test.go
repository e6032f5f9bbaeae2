//go:build integration

package limits

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// standIn relays the address of the fake brokers to the real one until the test ends, because
// clients send some requests to any broker.
func (q *quorum) standIn(broker *harness.Node) {
	q.T.Helper()
	listener, err := net.Listen("tcp", q.advertised)
	check.NoError(q.T, err)
	ctx := q.T.Context()
	var relays sync.WaitGroup
	q.T.Cleanup(func() {
		_ = listener.Close()
		relays.Wait()
	})
	relays.Go(func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			relays.Go(func() { relay(ctx, near, broker.Address) })
		}
	})
}

// relay ends at the first error, which the client then sees as a closed connection.
func relay(ctx context.Context, near net.Conn, address string) {
	defer near.Close()
	defer context.AfterFunc(ctx, func() { _ = near.Close() })()
	far, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	var responses sync.WaitGroup
	defer responses.Wait()
	defer far.Close()
	responses.Go(func() {
		_, _ = io.Copy(near, far)
		_ = near.Close()
	})
	var size int32
	for binary.Read(near, binary.BigEndian, &size) == nil {
		frame := make([]byte, size)
		if _, err := io.ReadFull(near, frame); err != nil {
			return
		}
		frame = withoutNodeID(frame)
		if _, err := far.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...)); err != nil {
			return
		}
	}
}

// withoutNodeID removes from an ApiVersions request the node that the client expects (KIP-1242).
// The real broker would refuse it.
func withoutNodeID(frame []byte) []byte {
	req := kmsg.ApiVersionsRequest{Version: int16(binary.BigEndian.Uint16(frame[2:]))}
	if int16(binary.BigEndian.Uint16(frame)) != req.Key() || req.Version < 5 {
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
