package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/klamm/klamm/admin"
)

func TestConfigResourceForms(t *testing.T) {
	for text, want := range map[string]string{
		"orders": "topics/orders", "orders-0": "topics/orders-0", "/topics/orders": "topics/orders", "/configs/topics/orders": "topics/orders",
		"configs/brokers/<default>": "brokers", "brokers": "brokers", "configs/groups/a%2Fb": "groups/a/b", "groups/a%2Fb": "groups/a%2Fb",
		"": "", "1": "", "topics": "", "group": "", "a=1": "", "orders/0": "",
	} {
		if got, err := parseConfigResource(text); (err != nil) != (want == "") || err == nil && got.String() != want {
			t.Errorf("%q is %v, %v; want %q", text, got, err, want)
		}
	}
}

func TestQuotaEntityForms(t *testing.T) {
	for text, want := range map[string]string{
		"users/alice": `user="alice"`, "User:CN=a, O=b": `user="CN=a, O=b"`, "ip=::1": `ip="::1"`,
		"/quotas/client-id=<default>,user=a%2Fb": `user="a/b" client-id=<default>`,
	} {
		entity := admin.QuotaEntity{}
		if rest, err := cutQuotaEntity(entity, []string{text, "producer_byte_rate=1MB/s"}); err != nil || len(rest) != 1 || entity.String() != want {
			t.Errorf("%s is %s, with the rest %q, %v; want %s", text, entity, rest, err, want)
		}
	}
}

func FuzzPrintedQuotaEntityIsRead(f *testing.F) {
	f.Add("<default>", "")
	f.Add(`a" ip=b`, "c,user=d/\xff")
	f.Fuzz(func(t *testing.T, user, client string) {
		text, got := admin.QuotaEntity{"user": &user, "client-id": &client}.String(), admin.QuotaEntity{}
		if _, err := cutQuotaEntity(got, []string{text}); err != nil || got.String() != text {
			t.Errorf("%s is read as %s, %v", text, got, err)
		}
	})
}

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

func TestUsageErrorNamesTheProgramOnce(t *testing.T) {
	if _, _, text := klamm("topic", "create"); !strings.HasPrefix(text, "klamm topic create takes") {
		t.Error(text)
	}
}
