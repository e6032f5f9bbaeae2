package api

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	shared "github.com/klamm/klamm/api"
	"github.com/klamm/klamm/internal/base/login"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// changeDelegationToken forwards the creation, renewal or expiry of a token. It responds once
// this broker has applied the change, so that the client can log in here at once.
func (a *Admin) changeDelegationToken(_ context.Context, req *server.Request) server.Answer {
	if resp := shared.RefuseTokenRequest(req); resp != nil {
		return server.Answer{Response: resp}
	}
	return a.forward(req, a.RequestTimeout, a.awaitChange)
}

// describeDelegationToken lists the tokens that the client may see, with their HMACs.
func (a *Admin) describeDelegationToken(_ context.Context, req *server.Request) server.Answer {
	if resp := shared.RefuseTokenRequest(req); resp != nil {
		return server.Answer{Response: resp}
	}
	body, resp := req.Body.(*kmsg.DescribeDelegationTokenRequest), kmsg.NewPtrDescribeDelegationTokenResponse()
	if a.TokenSecretKey == "" {
		resp.ErrorCode = int16(protocol.ErrDelegationTokenAuthDisabled)
		return server.Answer{Response: resp}
	}
	owners := make(map[string]bool, len(body.Owners))
	for _, o := range body.Owners {
		owners[o.PrincipalType+":"+o.PrincipalName] = true
	}
	for token := range a.Image().DelegationTokens() {
		holders := append([]string{token.Owner, token.Requester}, token.Renewers...)
		if body.Owners != nil && !slices.ContainsFunc(holders, func(p string) bool { return owners[p] }) {
			continue
		}
		if slices.Contains(holders, req.Conn.Principal) ||
			req.Allows(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeDelegationToken, token.TokenID) ||
			req.Allows(kmsg.ACLOperationDescribeTokens, kmsg.ACLResourceTypeUser, token.Owner) {
			resp.TokenDetails = append(resp.TokenDetails, a.tokenDetail(token))
		}
	}
	return server.Answer{Response: resp}
}

func (a *Admin) tokenDetail(token *record.DelegationToken) kmsg.DescribeDelegationTokenResponseTokenDetail {
	d := kmsg.DescribeDelegationTokenResponseTokenDetail{
		IssueTimestamp: token.IssueTimestampMs, ExpiryTimestamp: token.ExpirationTimestampMs, MaxTimestamp: token.MaxTimestampMs,
		TokenID: token.TokenID, HMAC: login.TokenHMAC(a.TokenSecretKey, token.TokenID),
	}
	d.PrincipalType, d.PrincipalName, _ = strings.Cut(token.Owner, ":")
	d.TokenRequesterPrincipalType, d.TokenRequesterPrincipalName, _ = strings.Cut(token.Requester, ":")
	for _, renewer := range token.Renewers {
		kind, name, _ := strings.Cut(renewer, ":")
		d.Renewers = append(d.Renewers, kmsg.DescribeDelegationTokenResponseTokenDetailRenewer{PrincipalType: kind, PrincipalName: name})
	}
	return d
}
