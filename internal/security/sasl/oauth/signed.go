package oauth

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// algorithms are the asymmetric ones. A key set is public, so it cannot hold an HMAC key.
var algorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512,
	jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
}

// signedValidator is Kafka's OAuthBearerValidatorCallbackHandler.
type signedValidator struct {
	keys         *keySet
	issuer       string   // empty for any
	audiences    []string // empty for any
	subjectClaim string
	skew         time.Duration
}

func newSignedValidator(c Config) (*signedValidator, error) {
	const prefix = "sasl.oauthbearer."
	c.Keys.CheckClass(validatorKey, kafkaOAuth+"DefaultJwtValidator", kafkaOAuth+"BrokerJwtValidator")
	v := &signedValidator{
		issuer:       c.Keys.Text(prefix + "expected.issuer"),
		audiences:    c.Keys.List(prefix + "expected.audience"),
		subjectClaim: c.Keys.Text(prefix + "sub.claim.name"),
		skew:         c.Keys.Duration(prefix+"clock.skew.seconds", time.Second),
	}
	var err error
	if v.keys, err = newKeySet(c); err != nil {
		return nil, err
	}
	require := func(claim string, isSet bool) {
		expected, waiver := prefix+"expected."+claim, prefix+"allow.unverified."+claim
		switch {
		case isSet:
		case c.Keys.Bool(waiver):
			c.Log.Warn().Str("key", expected).Msg("OAUTHBEARER does not verify a claim, because its key is not set")
		default:
			c.Keys.Failf("%s is not set; set it, or set %s=true to accept tokens with any %s", expected, waiver, claim)
		}
	}
	require("audience", len(v.audiences) > 0)
	require("issuer", v.issuer != "")
	return v, c.Keys.Err()
}

func (v *signedValidator) validate(ctx context.Context, token string) (string, time.Time, error) {
	signed, err := jose.ParseSignedCompact(token, algorithms)
	if unexpected, ok := errors.AsType[*jose.ErrUnexpectedSignatureAlgorithm](err); ok {
		return "", time.Time{}, fmt.Errorf("the token's algorithm %.32q is not an asymmetric signature", unexpected.Got)
	} else if err != nil {
		return "", time.Time{}, errors.New("the token is not a signed JSON Web Token") // err may quote the token
	}
	payload, err := v.keys.verify(ctx, signed)
	if err != nil {
		return "", time.Time{}, err
	}
	var c claims
	if json.Unmarshal(payload, &c) != nil {
		return "", time.Time{}, errors.New("the token's payload is not a JSON object")
	}
	user := strings.TrimSpace(c.text(v.subjectClaim))
	issued, expires, err := c.validity(time.Now(), v.skew)
	expectedAudience := func(audience string) bool { return slices.Contains(v.audiences, audience) }
	switch {
	case err != nil:
	case issued.IsZero():
		err = errors.New("the token has no claim iat")
	case v.issuer != "" && c.text("iss") != v.issuer:
		err = fmt.Errorf("the token's issuer is %q, not %q", c.text("iss"), v.issuer)
	case len(v.audiences) > 0 && !slices.ContainsFunc(c.list("aud"), expectedAudience):
		err = fmt.Errorf("the token's audience %q includes none of %q", c.list("aud"), v.audiences)
	case user == "":
		err = fmt.Errorf("the token has no user name in the claim %s", v.subjectClaim)
	}
	return user, expires, err
}
