package decide

import (
	"crypto/hmac"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/login"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// Limits on delegation tokens. Finding a token by its HMAC reads all of them.
const (
	maxTokens             = 50_000
	maxTokensPerRequester = 10_000
	maxTokenRenewerBytes  = 8 << 10
)

// TokenRequest is the principal and the time of a delegation token request.
type TokenRequest struct {
	Principal string
	NowMs     int64
}

// CreateDelegationToken issues a token for owner (KIP-48, KIP-373).
func CreateDelegationToken(
	img *metadata.Image, req *kmsg.CreateDelegationTokenRequest, owner string, by TokenRequest, env Env,
) (*record.DelegationToken, error) {
	if err := checkTokensEnabled(img, env); err != nil {
		return nil, err
	}
	if !strings.HasPrefix(owner, "User:") {
		// Kafka accepts it, and then logs the token in as the User of that name.
		return nil, protocol.ErrInvalidPrincipalType
	}
	token := &record.DelegationToken{Owner: owner, Requester: by.Principal, IssueTimestampMs: by.NowMs}
	bytes := 0
	for _, r := range req.Renewers {
		if r.PrincipalType != "User" {
			return nil, protocol.ErrInvalidPrincipalType
		}
		renewer := "User:" + r.PrincipalName
		token.Renewers, bytes = append(token.Renewers, renewer), bytes+len(renewer)
	}
	stored, all, own := 0, 0, 0
	for other := range img.DelegationTokens() {
		stored++
		// Expired tokens wait up to delegation.token.expiry.check.interval.ms for their removal.
		if expired(other, by.NowMs) {
			continue
		}
		all++
		if other.Requester == by.Principal {
			own++
		}
	}
	if stored >= 2*maxTokens || all >= maxTokens || own >= maxTokensPerRequester || bytes > maxTokenRenewerBytes {
		return nil, protocol.ErrPolicyViolation
	}
	token.TokenID = env.NewID().String()
	token.MaxTimestampMs = later(by.NowMs, shorter(env.Tokens.MaxLifetimeMs, req.MaxLifetimeMillis))
	token.ExpirationTimestampMs = min(token.MaxTimestampMs, later(by.NowMs, env.Tokens.ExpiryMs))
	return token, nil
}

// RenewDelegationToken extends a token, and returns its new expiry time.
func RenewDelegationToken(
	img *metadata.Image, req *kmsg.RenewDelegationTokenRequest, by TokenRequest, env Env,
) ([]record.Record, int64, error) {
	token, err := findToken(img, req.HMAC, env)
	switch {
	case err != nil:
		return nil, 0, err
	case expired(token, by.NowMs):
		return nil, 0, protocol.ErrDelegationTokenExpired
	case !mayRenew(token, by.Principal):
		return nil, 0, protocol.ErrDelegationTokenOwnerMismatch
	}
	return expireAt(token, later(by.NowMs, shorter(env.Tokens.ExpiryMs, req.RenewTimeMillis)))
}

// ExpireDelegationToken sets a token's expiry time and returns it. A negative period removes the token.
func ExpireDelegationToken(
	img *metadata.Image, req *kmsg.ExpireDelegationTokenRequest, by TokenRequest, env Env,
) ([]record.Record, int64, error) {
	token, err := findToken(img, req.HMAC, env)
	switch {
	case err != nil:
		return nil, 0, err
	case !mayRenew(token, by.Principal):
		return nil, 0, protocol.ErrDelegationTokenOwnerMismatch
	case req.ExpiryPeriodMillis < 0:
		return []record.Record{&record.RemoveDelegationToken{TokenID: token.TokenID}}, by.NowMs, nil
	case expired(token, by.NowMs):
		return nil, 0, protocol.ErrDelegationTokenExpired
	}
	return expireAt(token, later(by.NowMs, req.ExpiryPeriodMillis))
}

// RemoveExpiredTokens removes up to most expired tokens, and reports whether there are more.
func RemoveExpiredTokens(img *metadata.Image, most int, nowMs int64) (records []record.Record, more bool) {
	for token := range img.DelegationTokens() {
		if !expired(token, nowMs) {
			continue
		}
		if len(records) == most {
			return records, true
		}
		records = append(records, &record.RemoveDelegationToken{TokenID: token.TokenID})
	}
	return records, false
}

func checkTokensEnabled(img *metadata.Image, env Env) error {
	switch {
	case env.Tokens.SecretKey == "":
		return protocol.ErrDelegationTokenAuthDisabled
	case !img.Level().HasDelegationTokens():
		return protocol.ErrUnsupportedVersion
	}
	return nil
}

func findToken(img *metadata.Image, mac []byte, env Env) (*record.DelegationToken, error) {
	if err := checkTokensEnabled(img, env); err != nil {
		return nil, err
	}
	for token := range img.DelegationTokens() {
		if hmac.Equal(mac, login.TokenHMAC(env.Tokens.SecretKey, token.TokenID)) {
			return token, nil
		}
	}
	return nil, protocol.ErrDelegationTokenNotFound
}

func expireAt(token *record.DelegationToken, ms int64) ([]record.Record, int64, error) {
	changed := *token
	changed.ExpirationTimestampMs = min(token.MaxTimestampMs, ms)
	return []record.Record{&changed}, changed.ExpirationTimestampMs, nil
}

func expired(token *record.DelegationToken, nowMs int64) bool {
	return min(token.MaxTimestampMs, token.ExpirationTimestampMs) < nowMs
}

func mayRenew(token *record.DelegationToken, principal string) bool {
	return principal == token.Owner || slices.Contains(token.Renewers, principal)
}

// shorter returns the requested period if it is positive and within the limit, or else the limit.
func shorter(limitMs, requestedMs int64) int64 {
	if requestedMs > 0 {
		return min(limitMs, requestedMs)
	}
	return limitMs
}

// later adds a period without overflow.
func later(nowMs, periodMs int64) int64 { return nowMs + min(periodMs, math.MaxInt64-nowMs) }
