package bundle

import (
	"bytes"
	"regexp"
	"slices"
	"strings"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/internal/base/urlsecret"
)

const hidden = "[hidden]"

// setting formats a broker config. An unknown key may be a plugin's secret, or the rest of a secret
// whose line was broken, so its value is never shown, and its name only if it looks like a key.
func setting(key, value string) string {
	known := config.SupportOf(key).Status != config.Unknown || config.DynamicMode(key) != config.ReadOnly
	value = urlsecret.HideInConfig(key, value) // redact would miss a URL that has a space or lacks its scheme
	if !known || config.IsSecret(key) || config.IsProviderKey(key) {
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
	url := regexp.MustCompile(`://(?:[^\s"\\]|\\[^\s"])*`) // it ends with its JSON string, and may have escapes

	out := make([]byte, 0, len(text))
	for line := range bytes.Lines(text) {
		// The expressions are too slow for every line of a large log.
		lower := strings.ToLower(string(line))
		// An earlier release may have written the log, so this text must stay if package config rewords it.
		if strings.Contains(lower, "ignored: unknown key") {
			line = []byte("a warning about an unknown configuration key: " + hidden + "\n")
		}
		if slices.ContainsFunc(words, func(word string) bool { return strings.Contains(lower, word) }) {
			line = assignment.ReplaceAll(line, []byte("${1}"+hidden))
		}
		if strings.Contains(lower, "://") {
			line = url.ReplaceAllFunc(line, func(found []byte) []byte { return []byte(urlsecret.Hide(string(found))) })
		}
		out = append(out, line...)
	}
	return out
}
