// Package urlsecret is the one rule for secrets in URLs: the credentials and the query are secret.
//
// It does not parse a URL. A password may contain a slash, as S3 keys do, or any other character that
// should have been escaped, and a parser would take the rest of it for the path.
package urlsecret

import "strings"

const hidden = "[hidden]"

// Hide returns a URL without its credentials and its query. The scheme may be missing, and text may
// be a list of URLs.
func Hide(text string) string {
	scheme, rest := "", text
	if i := strings.Index(text, "://"); i >= 0 && !strings.ContainsAny(text[:i], "@?") {
		scheme, rest = text[:i+len("://")], text[i+len("://"):]
	}
	at, query := strings.LastIndexByte(rest, '@'), strings.IndexByte(rest, '?')
	if query >= 0 && query < at {
		return scheme + hidden // a password with a question mark, or a query with an at sign
	}
	if query >= 0 && query < len(rest)-1 {
		rest = rest[:query+1] + hidden
	}
	if at >= 0 {
		rest = hidden + rest[at:]
	}
	return scheme + rest
}

// HideInConfig is Hide for the value of a broker config, if it has a scheme or its key takes a URL.
// Other values, such as the ID@HOST of a voter, stay as they are.
func HideInConfig(key, value string) string {
	takesURL := strings.HasSuffix(key, ".url") || strings.HasPrefix(key, "klamm.remote.") || strings.HasPrefix(key, "rsm.config.")
	if takesURL || strings.Contains(value, "://") {
		return Hide(value)
	}
	return value
}
