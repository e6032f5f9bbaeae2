package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	shared "github.com/klamm/klamm/api"
	"github.com/klamm/klamm/controller"
)

// tokenAPI wraps a handler to refuse the clients that may not use delegation token APIs.
func tokenAPI(h handler) handler {
	return func(c call) completion {
		if resp := shared.RefuseTokenRequest(c.request); resp != nil {
			return completed(resp)
		}
		return h(c)
	}
}

func (h *handlers) createDelegationToken(c call) completion {
	req := c.body.(*kmsg.CreateDelegationTokenRequest)
	owner := shared.TokenOwner(req, c.caller.principal)
	pending := h.Controller.CreateDelegationToken(req, owner, c.caller.principal, c.caller.String(), c.received.Add(requestTimeout))
	return func(ctx context.Context) (kmsg.Response, error) {
		token, err := pending.Wait(ctx)
		resp := kmsg.NewPtrCreateDelegationTokenResponse()
		shared.NameTokenPrincipals(resp, owner, c.caller.principal)
		if err != nil {
			resp.ErrorCode = h.code(err, kmsg.CreateDelegationToken)
			return resp, err
		}
		resp.IssueTimestamp = token.IssueTimestampMs
		resp.ExpiryTimestamp = token.ExpirationTimestampMs
		resp.MaxTimestamp = token.MaxTimestampMs
		resp.TokenID, resp.HMAC = token.TokenID, token.HMAC
		return resp, nil
	}
}

func (h *handlers) renewDelegationToken(c call) completion {
	req, resp := c.body.(*kmsg.RenewDelegationTokenRequest), kmsg.NewPtrRenewDelegationTokenResponse()
	pending := h.Controller.RenewDelegationToken(req, c.caller.principal, c.caller.String(), c.received.Add(requestTimeout))
	return h.newExpiry(pending, resp, &resp.ExpiryTimestamp, &resp.ErrorCode)
}

func (h *handlers) expireDelegationToken(c call) completion {
	req, resp := c.body.(*kmsg.ExpireDelegationTokenRequest), kmsg.NewPtrExpireDelegationTokenResponse()
	pending := h.Controller.ExpireDelegationToken(req, c.caller.principal, c.caller.String(), c.received.Add(requestTimeout))
	return h.newExpiry(pending, resp, &resp.ExpiryTimestamp, &resp.ErrorCode)
}

// newExpiry fills two fields of resp with the result of a change to a token's expiry time.
func (h *handlers) newExpiry(pending *controller.Pending[int64], resp kmsg.Response, expiryMs *int64, code *int16) completion {
	return func(ctx context.Context) (_ kmsg.Response, err error) {
		if *expiryMs, err = pending.Wait(ctx); err != nil {
			*code = h.code(err, kmsg.Key(resp.Key()))
		}
		return resp, err
	}
}
