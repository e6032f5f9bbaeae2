package server

import (
	"context"
	"encoding/binary"
	"math"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/heaptest"
)

func TestEstimateCoversTaggedFields(t *testing.T) {
	resp := &kmsg.DescribeGroupsResponse{Version: 5, Groups: make([]kmsg.DescribeGroupsResponseGroup, 3)}
	resp.UnknownTags.Set(10_000, make([]byte, 5000))
	for key := range uint32(1000) {
		resp.Groups[1].UnknownTags.Set(math.MaxUint32-key, nil)
	}
	s := measure(resp, math.MaxInt64)
	if size := int64(len(resp.AppendTo(nil))); s.encodedBytes() < size {
		t.Errorf("the response has %d bytes, but is estimated at %d", size, s.encodedBytes())
	}
}

func TestTaggedFieldsCountTowardTheResponseLimit(t *testing.T) {
	_, addr := start(t, Config{MaxRequestMemory: 16 << 20}, metadata(func(_ context.Context, req *Request) Answer {
		var topic kmsg.MetadataResponseTopic
		topic.UnknownTags.Set(10_000, make([]byte, 30_000))
		topics := slices.Repeat([]kmsg.MetadataResponseTopic{topic}, len(req.Body.(*kmsg.MetadataRequest).Topics))
		return Answer{Response: &kmsg.MetadataResponse{Topics: topics}}
	}))
	p := connect(t, addr)
	p.send(1, metadataFor("t", 270))
	p.expect(1)
	p.send(2, metadataFor("t", 290))
	p.expectClosed()
}

// A handler may queue a request, and count only its encoded size.
func TestTaggedFieldDoesNotKeepALargerBuffer(t *testing.T) {
	const requests, padding = 64, 1 << 20
	kept := make(chan kmsg.Request, requests)
	_, addr := start(t, Config{}, metadata(func(ctx context.Context, req *Request) Answer {
		kept <- req.Body
		return empty(ctx, req)
	}))
	// The request's last byte counts its tagged fields. The second replaces the first.
	frame := encode(1, metadataFor("t", 1))
	frame = binary.AppendUvarint(append(frame[:len(frame)-1], 2, 99), padding)
	frame = append(append(frame, make([]byte, padding)...), 99, 1, 'x')
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))

	p, before := connect(t, addr), heaptest.Live()
	for range requests {
		if _, err := p.Write(frame); err != nil {
			t.Fatal(err)
		}
		p.expect(1)
	}
	if grown := heaptest.Live() - before; grown > requests*padding/2 {
		t.Errorf("%d requests of a few bytes keep %d bytes alive", requests, grown)
	}
	if tags := (<-kept).(*kmsg.MetadataRequest).UnknownTags; string(tags.AppendEach(nil)) != "\x63\x01x" {
		t.Errorf("the request has the tagged fields %q, want the last value of 99", tags.AppendEach(nil))
	}
}
