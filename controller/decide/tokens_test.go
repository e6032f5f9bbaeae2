package decide

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/login"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

var tokenEnv = Env{Tokens: config.Tokens{SecretKey: "k", MaxLifetimeMs: 1000, ExpiryMs: 100}, NewID: protocol.NewUUID}

// withTokens returns an image with n tokens of User:a that expire at 100 ms.
func withTokens(t *testing.T, level int16, n int) *metadata.Image {
	delta := metadata.NewDelta(metadata.Empty())
	err := delta.Replay(&record.FeatureLevel{Name: feature.MetadataVersion, Level: level})
	for i := range n {
		err = errors.Join(err, delta.Replay(&record.DelegationToken{
			TokenID: fmt.Sprint(i), Owner: "User:a", Requester: "User:a", ExpirationTimestampMs: 100, MaxTimestampMs: 150,
		}))
	}
	if err != nil {
		t.Fatal(err)
	}
	return delta.Apply(0, 0, 0)
}

func TestTokenCreationIsLimited(t *testing.T) {
	full := withTokens(t, 14, maxTokensPerRequester)
	for _, test := range []struct {
		img                *metadata.Image
		env                Env
		principal, renewer string
		want               error
	}{
		{full, tokenEnv, "User:a", "", protocol.ErrPolicyViolation},
		{full, tokenEnv, "User:b", "", nil},
		{full, tokenEnv, "User:b", strings.Repeat("x", maxTokenRenewerBytes), protocol.ErrPolicyViolation},
		{full, tokenEnv, "Group:b", "", protocol.ErrInvalidPrincipalType},
		{full, Env{}, "User:b", "", protocol.ErrDelegationTokenAuthDisabled},
		{withTokens(t, 13, 0), tokenEnv, "User:b", "", protocol.ErrUnsupportedVersion},
	} {
		req := &kmsg.CreateDelegationTokenRequest{Renewers: []kmsg.CreateDelegationTokenRequestRenewer{{PrincipalType: "User", PrincipalName: test.renewer}}}
		if _, err := CreateDelegationToken(test.img, req, test.principal, TokenRequest{Principal: test.principal}, test.env); !errors.Is(err, test.want) {
			t.Errorf("%s: got %v, want %v", test.principal, err, test.want)
		}
	}
	if _, err := CreateDelegationToken(full, &kmsg.CreateDelegationTokenRequest{}, "User:a", TokenRequest{"User:a", 101}, tokenEnv); err != nil {
		t.Errorf("after the requester's tokens have expired: %v", err)
	}
}

func TestTokenIsRenewedUntilItExpires(t *testing.T) {
	img, req := withTokens(t, 14, 3), &kmsg.RenewDelegationTokenRequest{HMAC: login.TokenHMAC("k", "1")}
	for now, want := range map[int64]int64{10: 110, 100: 150, 101: 0} {
		_, expiry, err := RenewDelegationToken(img, req, TokenRequest{"User:a", now}, tokenEnv)
		if expiry != want || (want == 0) != errors.Is(err, protocol.ErrDelegationTokenExpired) {
			t.Errorf("at %d: expiry %d, %v; want %d", now, expiry, err, want)
		}
	}
	if records, more := RemoveExpiredTokens(img, 2, 100); len(records) != 0 || more {
		t.Errorf("removed too early: %v", records)
	}
	if records, more := RemoveExpiredTokens(img, 2, 101); len(records) != 2 || !more {
		t.Errorf("removed %v; more: %t", records, more)
	}
}

func TestNewTokenExpiresWithinItsLifetime(t *testing.T) {
	for requestedMs, want := range map[int64][2]int64{-1: {110, 1010}, 50: {60, 60}, 500: {110, 510}, 5000: {110, 1010}} {
		req := &kmsg.CreateDelegationTokenRequest{MaxLifetimeMillis: requestedMs}
		token, err := CreateDelegationToken(withTokens(t, 14, 0), req, "User:a", TokenRequest{"User:a", 10}, tokenEnv)
		if err != nil || token.TokenID == "" || [2]int64{token.ExpirationTimestampMs, token.MaxTimestampMs} != want {
			t.Errorf("a lifetime of %d ms: got %+v, %v; want the expiry and the maximum %v", requestedMs, token, err, want)
		}
	}
	req := &kmsg.CreateDelegationTokenRequest{Renewers: []kmsg.CreateDelegationTokenRequestRenewer{{PrincipalType: "Group"}}}
	_, err := CreateDelegationToken(withTokens(t, 14, 0), req, "User:a", TokenRequest{}, tokenEnv)
	if !errors.Is(err, protocol.ErrInvalidPrincipalType) {
		t.Errorf("a group as a renewer: %v", err)
	}
}

func TestTokensOfAllRequestersAreLimited(t *testing.T) {
	for _, c := range []struct {
		stored int
		nowMs  int64
		want   error
	}{
		{maxTokens - 1, 0, nil},
		{maxTokens, 0, protocol.ErrPolicyViolation},
		{maxTokens, 101, nil},
		{2 * maxTokens, 101, protocol.ErrPolicyViolation},
	} {
		by := TokenRequest{"User:b", c.nowMs}
		_, err := CreateDelegationToken(withTokens(t, 14, c.stored), &kmsg.CreateDelegationTokenRequest{}, "User:b", by, tokenEnv)
		if !errors.Is(err, c.want) {
			t.Errorf("%d tokens at %d ms: got %v, want %v", c.stored, c.nowMs, err, c.want)
		}
	}
}

func TestOnlyTheOwnerOfATokenChangesItsExpiry(t *testing.T) {
	img, mac := withTokens(t, 14, 3), login.TokenHMAC("k", "1")
	describe := func(records []record.Record, expiryMs int64, err error) string {
		if err != nil {
			return protocol.CodeOf(err).Error()
		}
		if removal, ok := records[0].(*record.RemoveDelegationToken); ok {
			return fmt.Sprintf("%s removed at %d", removal.TokenID, expiryMs)
		}
		return fmt.Sprintf("%s expires at %d", records[0].(*record.DelegationToken).TokenID, expiryMs)
	}
	for _, c := range []struct {
		mac              []byte
		by               TokenRequest
		periodMs         int64
		expired, renewed string
	}{
		{mac, TokenRequest{"User:a", 10}, 20, "1 expires at 30", "1 expires at 30"},
		{mac, TokenRequest{"User:a", 10}, 500, "1 expires at 150", "1 expires at 110"},
		{mac, TokenRequest{"User:a", 10}, 0, "1 expires at 10", "1 expires at 110"},
		{mac, TokenRequest{"User:a", 101}, -1, "1 removed at 101", "DELEGATION_TOKEN_EXPIRED"},
		{mac, TokenRequest{"User:a", 101}, 20, "DELEGATION_TOKEN_EXPIRED", "DELEGATION_TOKEN_EXPIRED"},
		{mac, TokenRequest{"User:b", 10}, -1, "DELEGATION_TOKEN_OWNER_MISMATCH", "DELEGATION_TOKEN_OWNER_MISMATCH"},
		{[]byte("other"), TokenRequest{"User:a", 10}, -1, "DELEGATION_TOKEN_NOT_FOUND", "DELEGATION_TOKEN_NOT_FOUND"},
	} {
		expire := &kmsg.ExpireDelegationTokenRequest{HMAC: c.mac, ExpiryPeriodMillis: c.periodMs}
		renew := &kmsg.RenewDelegationTokenRequest{HMAC: c.mac, RenewTimeMillis: c.periodMs}
		expired := describe(ExpireDelegationToken(img, expire, c.by, tokenEnv))
		renewed := describe(RenewDelegationToken(img, renew, c.by, tokenEnv))
		if expired != c.expired || renewed != c.renewed {
			t.Errorf("%+v: got %q and %q", c, expired, renewed)
		}
	}
}
