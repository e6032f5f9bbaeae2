package securitycmd

import (
	"fmt"
	"strings"
	"testing"
)

func TestLikelyMistakesInACLsGetOneWarning(t *testing.T) {
	for line, want := range map[string]string{
		"User:a read,describe group:bill*": "not a wildcard", "User:a write topic:t group:g": "WRITE on a GROUP", "User:a* read topic:t": `exactly "a*"`,
		"Usr:a read topic:t": "the type User", "User:a create-tokens users/b": "user:User:b",
		"User:* all group:* cluster user:User:b": "", "users/a describe tokens/x /topics/t": "",
	} {
		acls, err := new(aclFlags).rules(newACLAddCommand(), strings.Fields(line))
		if got := aclWarnings(acls); err != nil || len(got) != min(len(want), 1) || !strings.Contains(fmt.Sprint(got), want) {
			t.Errorf("%s: %q, %v; want %q", line, got, err, want)
		}
	}
}
