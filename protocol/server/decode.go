package server

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"runtime/debug"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// newRequest makes the struct of a request; a test has one that panics.
var newRequest = kmsg.RequestForKey

// decode reads the body into req.Body and checks it against the limits. It returns
// the lease that covers handling the request, which is nil for a small one.
func (c *Conn) decode(ctx context.Context, req *Request, body []byte) (*lease, error) {
	cfg := &c.server.cfg
	structure, ok := len(body), true
	if structure > freeStructure {
		structure, ok = structureSize(req.Key, req.Version, body)
	}
	switch {
	case !ok:
		return nil, fmt.Errorf("%w: key %d version %d: truncated body", errDecode, req.Key, req.Version)
	case structure <= freeStructure:
		return nil, c.readBody(req, body)
	case int64(structure) > cfg.structureLimit():
		return nil, tooLarge(req.Key, "bytes besides records", int64(structure), cfg.structureLimit())
	}
	decoding, err := cfg.Memory.decode.acquire(ctx, c, int64(structure)*decodedPerByte)
	if err != nil {
		return nil, err
	}
	defer decoding.release()
	if err := c.readBody(req, body); err != nil {
		return nil, err
	}
	s := measure(req.Body, math.MaxInt64)
	switch {
	case s.longestString > math.MaxInt16:
		// Kafka cannot read such a string, and kmsg cannot encode it in a response or a record.
		return nil, tooLarge(req.Key, "bytes in one string", int64(s.longestString), math.MaxInt16)
	case s.entries > cfg.entryLimit():
		return nil, tooLarge(req.Key, "array entries", s.entries, cfg.entryLimit())
	}
	if s.opaqueFields > 0 && req.Key != protocol.KeyProduce { // a Produce does not outlive its frame
		if req.Body, err = wire.Compact(req.Body, len(body)); err != nil {
			return nil, fmt.Errorf("%w: key %d version %d: %w", errDecode, req.Key, req.Version, err)
		}
	}
	return cfg.Memory.handle.acquire(ctx, c, (s.entries+s.taggedStructs)*handledPerEntry+s.taggedFields*decodedPerTag+2*int64(structure))
}

func tooLarge(key int16, what string, n, limit int64) error {
	return fmt.Errorf("%w: %s has %d %s, the limit is %d; split it into smaller requests", errUnreadable, kmsg.NameForKey(key), n, what, limit)
}

// readBody decodes a request. kmsg does not copy byte fields or unknown tagged fields, so every
// request but Produce is decoded from a copy, which stays valid when the frame's buffer is reused.
func (c *Conn) readBody(req *Request, body []byte) (err error) {
	defer c.decoderPanicked(req, &err)
	if req.Key != protocol.KeyProduce {
		body = bytes.Clone(body)
	}
	req.Body = newRequest(req.Key)
	req.Body.SetVersion(req.Version)
	if err := req.Body.ReadFrom(body); err != nil {
		return fmt.Errorf("%w: key %d version %d: %w", errDecode, req.Key, req.Version, err)
	}
	return nil
}

// decoderPanicked is deferred by readBody. The bytes are the client's and the
// decoder holds nothing of ours, so the connection alone ends.
func (c *Conn) decoderPanicked(req *Request, err *error) {
	if p := recover(); p != nil {
		c.log.Error().Int16("api_key", req.Key).Int16("api_version", req.Version).Str("panic", fmt.Sprint(p)).
			Bytes("stack", debug.Stack()).Msg("bug: decoding a request panicked")
		*err = fmt.Errorf("%w: key %d version %d: panic: %v", errDecode, req.Key, req.Version, p)
	}
}
