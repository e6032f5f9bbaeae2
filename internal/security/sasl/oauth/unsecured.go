package oauth

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/klamm/klamm/internal/base/saturate"
)

// unsecuredValidator is Kafka's default validator, which is meant for development: it accepts
// only tokens without a signature.
type unsecuredValidator struct {
	subjectClaim, scopeClaim string
	requiredScope            []string
	skew                     time.Duration
}

// scopeError is a token without a required scope.
type scopeError struct{ required string }

func (e *scopeError) Error() string { return "the token lacks the required scope " + e.required }

func (c Config) option(name, fallback string) string {
	return cmp.Or(strings.TrimSpace(c.Options[name]), fallback)
}

func newUnsecuredValidator(c Config) (*unsecuredValidator, error) {
	if c.NoModule != nil {
		return nil, c.NoModule
	}
	skew, err := strconv.ParseUint(c.option("unsecuredValidatorAllowableClockSkewMs", "0"), 10, 31)
	if err != nil {
		return nil, errors.New("the JAAS option unsecuredValidatorAllowableClockSkewMs must be a number of at least 0")
	}
	return &unsecuredValidator{
		subjectClaim:  c.option("unsecuredValidatorPrincipalClaimName", "sub"),
		scopeClaim:    c.option("unsecuredValidatorScopeClaimName", "scope"),
		requiredScope: strings.Fields(c.Options["unsecuredValidatorRequiredScope"]),
		skew:          saturate.Millis(int64(skew)),
	}, nil
}

func (v *unsecuredValidator) validate(_ context.Context, token string) (string, time.Time, error) {
	header, c, signature, err := decodeUnverified(token)
	if err != nil {
		return "", time.Time{}, err
	}
	now, user, scope := time.Now(), c.text(v.subjectClaim), c.list(v.scopeClaim)
	issued, expires, err := c.validity(now, v.skew)
	switch {
	case header.text("alg") != "none" || signature != "":
		err = errors.New("the token is signed, but the listener has the unsecured validator; set its " + serverHandlerKey)
	case err != nil:
	case issued.After(now.Add(v.skew)):
		err = errors.New("the token was issued in the future")
	case strings.TrimSpace(user) == "":
		err = fmt.Errorf("the token has no user name in the claim %s", v.subjectClaim)
	case slices.ContainsFunc(v.requiredScope, func(s string) bool { return !slices.Contains(scope, s) }):
		err = &scopeError{"[" + strings.Join(v.requiredScope, ", ") + "]"}
	}
	return user, expires, err
}

// newUnsecuredLogin returns a source of unsigned tokens with the claims of the JAAS options.
func newUnsecuredLogin(c Config) (tokenSource, error) {
	if c.NoModule != nil {
		return nil, c.NoModule
	}
	fixed, err := unsecuredClaims(c.Options)
	if err != nil {
		return nil, err
	}
	if subject := c.option("unsecuredLoginPrincipalClaimName", "sub"); strings.TrimSpace(fixed.text(subject)) == "" {
		return nil, fmt.Errorf("the JAAS module has no option unsecuredLoginStringClaim_%s; add it, or set %s to %sOAuthBearerLoginCallbackHandler to get tokens from a provider",
			subject, c.Keys.Name(loginHandlerKey), kafkaOAuth)
	}
	lifetime, err := strconv.ParseUint(c.option("unsecuredLoginLifetimeSeconds", "3600"), 10, 32)
	if err != nil {
		return nil, errors.New("the JAAS option unsecuredLoginLifetimeSeconds must be a number of at least 0")
	}
	return func(context.Context) (string, error) {
		all, now := maps.Clone(fixed), float64(time.Now().UnixMilli())/1000
		all["iat"], all["exp"] = math.Floor(now), now+float64(lifetime)
		payload, err := json.Marshal(all)
		encode := base64.RawURLEncoding.EncodeToString
		return encode([]byte(`{"alg":"none"}`)) + "." + encode(payload) + ".", err
	}, nil
}

func unsecuredClaims(options map[string]string) (claims, error) {
	c := claims{}
	for option, value := range options {
		switch kind, name, _ := strings.Cut(option, "_"); kind {
		case "unsecuredLoginStringClaim":
			c[name] = value
		case "unsecuredLoginNumberClaim":
			number, err := strconv.ParseFloat(value, 64)
			if err != nil || math.IsNaN(number) || math.IsInf(number, 0) {
				return nil, fmt.Errorf("the JAAS option %s must be a number", option)
			}
			c[name] = number
		case "unsecuredLoginListClaim": // the first character is the separator
			c[name] = []string{}
			if _, size := utf8.DecodeRuneInString(value); len(value) > size {
				c[name] = strings.Split(value[size:], value[:size])
			}
		}
	}
	if c["iat"] != nil || c["exp"] != nil {
		return nil, errors.New("JAAS options cannot set the claims iat and exp; use unsecuredLoginLifetimeSeconds")
	}
	return c, nil
}
