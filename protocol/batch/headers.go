package batch

import "encoding/binary"

// NewHeaders encodes the headers of a record.
func NewHeaders(headers ...Header) Headers {
	h := Headers{count: int32(len(headers))}
	for _, header := range headers {
		h.bytes = append(binary.AppendVarint(h.bytes, int64(len(header.Key))), header.Key...)
		h.bytes = appendBytes(h.bytes, header.Value)
	}
	return h
}
