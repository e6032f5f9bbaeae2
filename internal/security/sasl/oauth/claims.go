package oauth

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
)

// maxSeconds is the end of the year 9999, the latest time that a claim may have.
const maxSeconds = 253402300799

// claims is the payload or the header of a JSON Web Token.
type claims map[string]any

// decodeUnverified reads a token without checking its signature.
func decodeUnverified(token string) (header, payload claims, signature string, err error) {
	parts := strings.SplitN(token, ".", 4)
	if len(parts) != 3 {
		return nil, nil, "", errors.New("the token is not a JSON Web Token")
	}
	for i, target := range []*claims{&header, &payload} {
		data, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(parts[i], "="))
		if err != nil || json.Unmarshal(data, target) != nil {
			return nil, nil, "", errors.New("the token is not a JSON Web Token")
		}
	}
	return header, payload, parts[2], nil
}

func (c claims) text(name string) string {
	text, _ := c[name].(string)
	return text
}

// list returns a claim that is one string or an array of them.
func (c claims) list(name string) []string {
	items, ok := c[name].([]any)
	if !ok {
		items = []any{c[name]}
	}
	var list []string
	for _, item := range items {
		if text, ok := item.(string); ok {
			list = append(list, text)
		}
	}
	return list
}

// time returns the zero time for a claim that is absent.
func (c claims) time(name string) (time.Time, error) {
	if c[name] == nil {
		return time.Time{}, nil
	}
	seconds, ok := c[name].(float64)
	if !ok || seconds < 0 || seconds > maxSeconds {
		return time.Time{}, fmt.Errorf("the token's claim %s is not a time in seconds", name)
	}
	return time.UnixMilli(int64(seconds * 1000)), nil
}

// validity checks exp and nbf against the clock, and returns iat, which may be zero, and exp.
func (c claims) validity(now time.Time, skew time.Duration) (issued, expires time.Time, err error) {
	issued, errIssued := c.time("iat")
	expires, errExpires := c.time("exp")
	notBefore, errNotBefore := c.time("nbf")
	switch err = errors.Join(errIssued, errExpires, errNotBefore); {
	case err != nil:
	case expires.IsZero():
		err = errors.New("the token has no claim exp")
	case !now.Add(-skew).Before(expires):
		err = fmt.Errorf("the token expired at %s", expires.UTC().Format(time.RFC3339))
	case now.Add(skew).Before(notBefore):
		err = fmt.Errorf("the token is not valid before %s", notBefore.UTC().Format(time.RFC3339))
	case expires.Before(issued):
		err = errors.New("the token expires before it was issued")
	}
	return issued, expires, err
}
