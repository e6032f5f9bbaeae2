package oauth

import (
	"errors"
	"regexp"
	"strings"
)

const (
	keySyntax   = `[A-Za-z]+`
	valueSyntax = `[\x21-\x7E \t\r\n]+`
	tokenSyntax = `[-_~+/.a-zA-Z0-9]+=*`
)

var (
	// messagePattern is the client's first message of RFC 7628, without channel binding.
	messagePattern = regexp.MustCompile(`^[ny],(?:a=((?:[^\x00=,]|=2C|=3D)+))?,\x01((?:` + keySyntax + `=` + valueSyntax + `\x01)*)\x01$`)
	bearerPattern  = regexp.MustCompile(`^(?i:bearer) +(` + tokenSyntax + `)$`)
	tokenPattern   = regexp.MustCompile(`^` + tokenSyntax + `$`)
	// extensionPattern matches KEY=VALUE.
	extensionPattern = regexp.MustCompile(`^` + keySyntax + `=` + valueSyntax + `$`)

	nameUnescaper = strings.NewReplacer("=2C", ",", "=3D", "=")
)

// parseMessage reads the client's first message. It ignores extensions, which only Java
// plugins can use.
func parseMessage(message string) (authorizationID, token string, err error) {
	parts := messagePattern.FindStringSubmatch(message)
	if parts == nil {
		return "", "", errors.New("malformed OAUTHBEARER message")
	}
	for pair := range strings.SplitSeq(parts[2], "\x01") {
		if value, ok := strings.CutPrefix(pair, "auth="); ok {
			if bearer := bearerPattern.FindStringSubmatch(value); bearer != nil {
				return nameUnescaper.Replace(parts[1]), bearer[1], nil
			}
		}
	}
	return "", "", errors.New("the OAUTHBEARER message has no bearer token")
}
