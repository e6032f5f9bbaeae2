package controllerclient

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// Origin identifies the sender of a forwarded request.
type Origin struct {
	ClientID      string
	CorrelationID int32
	// PrincipalType and PrincipalName are the authenticated principal, which is User:ANONYMOUS on a
	// listener without authentication.
	PrincipalType, PrincipalName string
	// TokenAuthenticated is set if the client logged in with a delegation token.
	TokenAuthenticated bool
	// Host is the client's address, 4 or 16 bytes.
	Host []byte
	// Self marks a request of the broker itself. The other fields are then unused.
	Self bool
}

// Forwarded is an encoded request in an envelope. It does not alias the original request.
type Forwarded struct {
	own      kmsg.Request // set in place of the other fields for a request of this broker
	envelope *kmsg.EnvelopeRequest
	response kmsg.Response // in the request's version; Forward decodes into it
	flexible bool
	err      error // says why the request could not be encoded
}

// Wrap puts a client's request into an envelope (KIP-590). The envelope holds the request with its
// header, as the client sent it, and DefaultPrincipalData v0 after its version. The broker's own
// request is sent as it is.
func Wrap(req kmsg.Request, from Origin) *Forwarded {
	if from.Self {
		return &Forwarded{own: req}
	}
	formatter := kmsg.NewRequestFormatter(kmsg.FormatterClientID(from.ClientID))
	data := formatter.AppendRequest(nil, req, from.CorrelationID)

	principal := kmsg.NewDefaultPrincipalData()
	principal.Type, principal.Name, principal.TokenAuthenticated = from.PrincipalType, from.PrincipalName, from.TokenAuthenticated

	env := kmsg.NewPtrEnvelopeRequest()
	env.RequestPrincipal = principal.AppendTo(nil)
	if data == nil || env.RequestPrincipal == nil {
		return &Forwarded{err: protocol.Errorf(protocol.ErrInvalidRequest, "cannot forward the request with its principal: %v", wire.ErrUnencodable)}
	}
	env.RequestData = data[4:] // without the frame's size
	env.ClientHostAddress = from.Host
	resp := req.ResponseKind()
	resp.SetVersion(req.GetVersion())
	return &Forwarded{envelope: env, response: resp, flexible: req.IsFlexible()}
}

// Forward sends a wrapped request and returns the response to the inner request.
func (c *Client) Forward(ctx context.Context, f *Forwarded) (kmsg.Response, error) {
	if f.err != nil {
		return nil, f.err
	}
	if f.own != nil {
		return c.Do(ctx, f.own)
	}
	resp, err := c.Do(ctx, f.envelope)
	if err != nil {
		return nil, err
	}
	env, ok := resp.(*kmsg.EnvelopeResponse)
	if !ok {
		return nil, fmt.Errorf("the controller responded with %T to an envelope", resp)
	}
	switch code := protocol.Error(env.ErrorCode); code {
	case protocol.None:
	case protocol.ErrUnsupportedVersion:
		// The controller is older than this broker and does not know the request.
		return nil, fmt.Errorf("forward %s: %w", kmsg.NameForKey(f.response.Key()), code)
	default:
		// An error of the envelope does not apply to the client's request.
		return nil, fmt.Errorf("forward %s: %w: envelope refused with %v",
			kmsg.NameForKey(f.response.Key()), protocol.ErrUnknownServerError, code)
	}
	if err := f.read(env.ResponseData); err != nil {
		return nil, fmt.Errorf("forward %s: %w: %w", kmsg.NameForKey(f.response.Key()), protocol.ErrUnknownServerError, err)
	}
	return f.response, nil
}

var errShortEnvelope = errors.New("the response in the envelope has a truncated header")

// read decodes a response: the correlation ID, tagged fields if the header is flexible, and the
// body.
func (f *Forwarded) read(data []byte) error {
	if len(data) < 4 {
		return errShortEnvelope
	}
	data = data[4:]
	if f.flexible {
		n, size := binary.Uvarint(data)
		if size <= 0 {
			return errShortEnvelope
		}
		data = data[size:]
		for range n {
			_, tag := binary.Uvarint(data)
			length, size := binary.Uvarint(data[max(tag, 0):])
			if tag <= 0 || size <= 0 || length > uint64(len(data)-tag-size) {
				return errShortEnvelope
			}
			data = data[tag+size+int(length):]
		}
	}
	return f.response.ReadFrom(data)
}
