package bundle

import (
	"bytes"
	"regexp"
	"slices"
	"strings"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/termsafe"
)

const hidden = "[hidden]"

// setting formats a broker config. An unknown key may be a plugin's secret, or the rest of a secret
// whose line was broken, so its value is never shown, and its name only if it looks like a key.
func setting(key, value string) string {
	known := config.SupportOf(key).Status != config.Unknown || config.DynamicMode(key) != config.ReadOnly
	// redact misses credentials in a store's address if they contain a slash, as S3 keys do.
	isStore := strings.HasPrefix(key, "klamm.remote.") || strings.HasPrefix(key, "rsm.config.")
	if !known || isStore && strings.Contains(value, "@") || config.IsSecret(key) || config.IsProviderKey(key) {
		value = hidden
	}
	if !known && (!strings.Contains(key, ".") || strings.Trim(key, "abcdefghijklmnopqrstuvwxyz0123456789.-_") != "") {
		key = hidden
	}
	return termsafe.Line(key + "=" + value)
}

// redact hides secrets that have strayed into other text: the credentials and queries of URLs, the
// rest of a line after an assignment such as password=, and warnings that name an unknown key.
func redact(text []byte) []byte {
	// These are not package variables, because every node would compile those at its start.
	words := []string{"password", "secret", "credential", "jaas", "keystore", "access", "user_"}
	assignment := regexp.MustCompile(`(?i)((?:password|secret(?:.key)?|access.key(?:.id)?|credentials?|jaas.config|keystore.key)\s*=|\buser_[^\s=]+=\\?").*`)
	userInfo := regexp.MustCompile(`://[^\s/"]*@`)
	query := regexp.MustCompile(`(://[^\s"?]*\?)[^\s"\\]+`)

	out := make([]byte, 0, len(text))
	for line := range bytes.Lines(text) {
		// The expressions are too slow for every line of a large log.
		lower := strings.ToLower(string(line))
		if strings.Contains(lower, "ignored: unknown key") {
			line = []byte("a warning about an unknown configuration key: " + hidden + "\n")
		}
		if slices.ContainsFunc(words, func(word string) bool { return strings.Contains(lower, word) }) {
			line = assignment.ReplaceAll(line, []byte("${1}"+hidden))
		}
		if strings.Contains(lower, "://") {
			line = userInfo.ReplaceAll(line, []byte("://"+hidden+"@"))
			line = query.ReplaceAll(line, []byte("${1}"+hidden))
		}
		out = append(out, line...)
	}
	return out
}
