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
