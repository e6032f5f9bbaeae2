package api

import (
	"context"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// maxForwarded bounds the request inside an Envelope, which never carries records.
const maxForwarded = 16 << 20

// envelope handles a request that a broker forwards for a client (KIP-590).
//
//	request data         request header and body, without a frame's size
//	principal            DefaultPrincipalData behind its version
//	client host address  4 or 16 bytes
//
// An invalid Envelope gets an error in the outer response, and an invalid request in the inner one.
func (h *handlers) envelope(ctx context.Context, outer *server.Request) server.Answer {
	req, err := h.open(outer)
	if err != nil {
		h.Log.Debug().Err(err).Msg("envelope refused")
		return server.Answer{Response: envelopeResponse(nil, err)}
	}
	return h.forwarded[req.Key].Serve(ctx, req).Then(func(a server.Answer) server.Answer {
		if a.Response == nil {
			return server.Answer{Response: envelopeResponse(nil, protocol.ErrNotController)}
		}
		outer.CountForwarded(req, a.Response)
		a.Response.SetVersion(req.Version)
		header := protocol.AppendResponseHeader(nil, req.Key, req.Version, req.CorrelationID)
		return server.Answer{Response: envelopeResponse(wire.AppendResponse(header, a.Response))}
	})
}

func envelopeResponse(data []byte, err error) *kmsg.EnvelopeResponse {
	resp := kmsg.NewPtrEnvelopeResponse()
	resp.ResponseData, resp.ErrorCode = data, int16(protocol.CodeOf(err))
	return resp
}

// open returns the request inside an Envelope, as if the client had sent it here.
func (h *handlers) open(outer *server.Request) (*server.Request, error) {
	env := outer.Body.(*kmsg.EnvelopeRequest)
	if n := len(env.ClientHostAddress); n != 4 && n != 16 {
		return nil, protocol.Errorf(protocol.ErrInvalidRequest, "invalid client address of %d bytes", n)
	}
	if len(env.RequestData) > maxForwarded {
		return nil, protocol.Errorf(protocol.ErrInvalidRequest, "the forwarded request is too large (%d bytes)", len(env.RequestData))
	}
	principal := kmsg.NewDefaultPrincipalData()
	if err := principal.ReadFrom(env.RequestPrincipal); err != nil || principal.Version != 0 {
		return nil, protocol.Errorf(protocol.ErrPrincipalDeserializationFailure, "version %d: %v", principal.Version, err)
	}
	header, body, err := protocol.ParseRequestHeader(env.RequestData)
	if err != nil {
		return nil, protocol.Errorf(protocol.ErrUnsupportedVersion, "decode the header in the envelope: %v", err)
	}
	if h.forwarded[header.Key] == nil {
		return nil, protocol.Errorf(protocol.ErrInvalidRequest, "key %d is not forwarded", header.Key)
	}
	if info, _ := protocol.API(header.Key); header.Version < info.Min || header.Version > info.Max {
		return nil, protocol.Errorf(protocol.ErrUnsupportedVersion, "key %d version %d in the envelope is not supported", header.Key, header.Version)
	}
	inside := kmsg.RequestForKey(header.Key)
	inside.SetVersion(header.Version)
	if err = inside.ReadFrom(body); err == nil {
		inside, err = wire.Compact(inside, outer.FrameSize)
	}
	if err != nil {
		return nil, protocol.Errorf(protocol.ErrUnsupportedVersion, "decode key %d version %d in the envelope: %v",
			header.Key, header.Version, err)
	}
	client := &server.Conn{
		Listener: outer.Conn.Listener, Kind: outer.Conn.Kind, RemoteAddr: &net.TCPAddr{IP: env.ClientHostAddress},
		Principal: principal.Type + ":" + principal.Name, TokenAuthenticated: principal.TokenAuthenticated,
	}
	return &server.Request{
		Key: header.Key, Version: header.Version, CorrelationID: header.CorrelationID, ClientID: string(header.ClientID),
		Body: inside, Conn: client, Received: outer.Received, FrameSize: len(env.RequestData), Forwarded: true,
	}, nil
}
