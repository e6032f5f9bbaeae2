package client_test

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// fakePeer is node 1 of cluster "c". It serves ApiVersions up to maxVersion and waits
// for delay before each byte that it sends.
type fakePeer struct {
	maxVersion int16
	delay      time.Duration
}

func (p fakePeer) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	near, far := net.Pipe()
	go func() {
		defer far.Close()
		for p.respond(ctx, far) == nil {
		}
	}()
	return near, nil
}

func (p fakePeer) respond(ctx context.Context, conn net.Conn) error {
	var header struct {
		Size         int32
		Key, Version int16
		ID           uint32
		ClientID     int16 // its length, which is zero
	}
	if err := binary.Read(conn, binary.BigEndian, &header); err != nil {
		return err
	}
	body := make([]byte, int(header.Size)+4-binary.Size(header))
	if _, err := io.ReadFull(conn, body); err != nil {
		return err
	}
	req, resp := kmsg.NewApiVersionsRequest(), kmsg.NewApiVersionsResponse()
	req.Version, resp.Version = header.Version, header.Version
	if req.IsFlexible() {
		body = body[1:] // the header's tags
	}
	if err := req.ReadFrom(body); err != nil {
		return err
	}
	switch {
	case req.Version > p.maxVersion:
		resp.Version, resp.ErrorCode = 0, int16(protocol.ErrUnsupportedVersion)
	case req.ClusterID != nil && (*req.ClusterID != "c" || req.NodeID != 1):
		resp.ErrorCode = int16(protocol.ErrRebootstrapRequired)
	}
	frame := resp.AppendTo(binary.BigEndian.AppendUint32(make([]byte, 4), header.ID))
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	for i := range frame {
		select {
		case <-time.After(p.delay):
		case <-ctx.Done():
			return ctx.Err()
		}
		if _, err := conn.Write(frame[i : i+1]); err != nil {
			return err
		}
	}
	return nil
}

func TestDialChecksIdentityAndProgress(t *testing.T) {
	for name, tt := range map[string]struct {
		peer    fakePeer
		cluster string
		node    protocol.NodeID
		want    error
	}{
		"expected node":    {fakePeer{5, 0}, "c", 1, nil},
		"other node":       {fakePeer{5, 0}, "c", 2, client.ErrWrongPeer},
		"other cluster":    {fakePeer{5, 0}, "d", 1, client.ErrWrongPeer},
		"older peer":       {fakePeer{4, 0}, "c", 1, nil},
		"Kafka before 2.4": {fakePeer{2, 0}, "c", 1, nil},
		"slow response":    {fakePeer{5, 900 * time.Millisecond}, "c", 1, nil},
		"stalled response": {fakePeer{5, time.Minute}, "c", 1, client.ErrStalled},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				for _, serial := range []bool{false, true} {
					conn, err := client.Dial(t.Context(), "peer", client.Config{
						Dial: tt.peer.dial, Serial: serial, StallTimeout: time.Second,
						Peer: &client.Peer{ClusterID: tt.cluster, NodeID: tt.node},
					})
					if !errors.Is(err, tt.want) {
						t.Fatalf("serial=%v: got %v, want %v", serial, err, tt.want)
					}
					if err != nil {
						continue
					}
					time.Sleep(time.Hour)
					if err := conn.Err(); err != nil {
						t.Errorf("an idle connection failed: %v", err)
					}
					_ = conn.Close()
				}
			})
		})
	}
}
