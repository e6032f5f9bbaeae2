package securitycmd

import (
	"testing"

	"github.com/klamm/klamm/admin"
)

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
