package api

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/request/refusal"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// RefuseTokenRequest returns the response to a request about delegation tokens that the client
// may not make, or nil. The client must have authenticated, and not with a token. Creating a
// token for another owner takes CreateTokens on that user.
func RefuseTokenRequest(req *server.Request) kmsg.Response {
	principal := req.Conn.Principal
	code := protocol.None
	if principal == server.Anonymous || req.Conn.TokenAuthenticated {
		code = protocol.ErrDelegationTokenRequestNotAllowed
	} else if create, ok := req.Body.(*kmsg.CreateDelegationTokenRequest); ok {
		owner := TokenOwner(create, principal)
		if owner != principal && !req.Authorize(kmsg.ACLOperationCreateTokens, kmsg.ACLResourceTypeUser, owner) {
			code = protocol.ErrDelegationTokenAuthorizationFailed
		}
	}
	if code == protocol.None {
		return nil
	}
	resp := refusal.Response(req.Body, int16(code), nil)
	if created, ok := resp.(*kmsg.CreateDelegationTokenResponse); ok {
		NameTokenPrincipals(created, TokenOwner(req.Body.(*kmsg.CreateDelegationTokenRequest), principal), principal)
	}
	return resp
}

// TokenOwner returns the principal whom a new token is for.
func TokenOwner(req *kmsg.CreateDelegationTokenRequest, requester string) string {
	switch {
	case req.OwnerPrincipalName == nil || *req.OwnerPrincipalName == "":
		return requester
	case req.OwnerPrincipalType == nil:
		return "User:" + *req.OwnerPrincipalName
	}
	return *req.OwnerPrincipalType + ":" + *req.OwnerPrincipalName
}

// NameTokenPrincipals sets the owner and the requester, which a failed response has too.
func NameTokenPrincipals(resp *kmsg.CreateDelegationTokenResponse, owner, requester string) {
	resp.PrincipalType, resp.PrincipalName, _ = strings.Cut(owner, ":")
	resp.TokenRequesterPrincipalType, resp.TokenRequesterPrincipalName, _ = strings.Cut(requester, ":")
}
