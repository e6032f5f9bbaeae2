package config

import (
	"regexp"
	"strings"
	"sync"
)

const hiddenText = "[hidden]"

var (
	// secretWord finds the name of a key or a JAAS option that holds a secret.
	secretWord = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`(?i)password|(secret\.)?access\.key(\.id)?|secret(\.key)?|jaas\.config|keystore\.key|credentials?`)
	})
	// secretSetting finds such a setting inside a value, where a stray backslash or a
	// missing quote has joined it to another line.
	secretSetting = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?i)(` + secretWord().String() + `)\s*=`) })
	// base64Line is a line of a PEM block that has lost the backslash before it.
	base64Line = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[A-Za-z0-9+/]{16,}=*$`) })
)

// IsSecret reports whether the value of a broker key must not be shown. It judges an
// unknown key, which may be a misspelled one, by its name.
func IsSecret(name string) bool {
	key, ok := staticIndex[name]
	if !ok {
		key, ok = DynamicKey(name)
	}
	if ok {
		return key.Sensitive()
	}
	// The settings of other storage plugins include account keys and tokens under any name.
	return secretWord().MatchString(name) || (strings.HasPrefix(name, "rsm.config.") && !isAivenKey(name))
}

// HideSecrets cuts a malformed argument after the first name of a secret, so that an
// error can quote it.
func HideSecrets(text string) string {
	if at := secretWord().FindStringIndex(text); at != nil && at[1] < len(text) {
		return text[:at[1]] + hiddenText
	}
	return text
}

// shownKey returns the key as messages may name it.
func (r *reader) shownKey(key string) string {
	if p := r.values[key]; p.Line > 0 && strings.Trim(p.Value, "=") == "" && base64Line().MatchString(key) {
		return hiddenText
	}
	return key
}
