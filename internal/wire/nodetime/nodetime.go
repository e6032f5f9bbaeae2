// Package nodetime has the tagged field of ApiVersions with which a broker asks another node for its
// wall clock and its metadata offset. The field is empty in a request.
package nodetime

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
)

// Reading is the field's value in a response: two big-endian int64.
type Reading struct {
	// TimeMs is the wall clock, since the Unix epoch.
	TimeMs int64
	// MetadataOffset is that of the last record that the node has applied.
	MetadataOffset int64
}

const readingBytes = 16

// Request returns a request for a Reading.
func Request() *kmsg.ApiVersionsRequest {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "klamm", "1"
	wire.NodeTime.Set(&req.UnknownTags, []byte{})
	return req
}

// Asked reports whether a request asks for a Reading.
func Asked(req *kmsg.ApiVersionsRequest) bool { return wire.NodeTime.In(&req.UnknownTags) }

// Tag adds the reading to a response.
func (r Reading) Tag(resp *kmsg.ApiVersionsResponse) {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, readingBytes), uint64(r.TimeMs))
	wire.NodeTime.Set(&resp.UnknownTags, binary.BigEndian.AppendUint64(b, uint64(r.MetadataOffset)))
}

// Of returns the reading in a response, or nil if it has no valid one.
func Of(resp kmsg.Response) *Reading {
	versions, ok := resp.(*kmsg.ApiVersionsResponse)
	if !ok {
		return nil
	}
	b := wire.NodeTime.Value(&versions.UnknownTags)
	if len(b) != readingBytes {
		return nil
	}
	return &Reading{int64(binary.BigEndian.Uint64(b)), int64(binary.BigEndian.Uint64(b[8:]))}
}
