package config

import (
	"slices"
	"strings"
	"testing"
)

func TestAuthorizerSettings(t *testing.T) {
	t.Chdir(t.TempDir())
	const enabled = minimal + "authorizer.class.name=" + standardAuthorizer + "\n"
	c, err := loadText(t, enabled+"super.users=User:CN=a,O=b; User:c ;\nallow.everyone.if.no.acl.found=TRUE\nklamm.allow.unsupported=authorizer.class.name", "")
	if err != nil {
		t.Fatal(err)
	}
	if a := c.Authorization; !a.Enabled || !a.AllowIfNoACL || !slices.Equal(a.SuperUsers, []string{"User:CN=a,O=b", "User:c"}) {
		t.Errorf("%+v", a)
	}
	if _, err := loadText(t, enabled+"super.users=admin", ""); err == nil || !strings.Contains(err.Error(), "such as User:admin") {
		t.Errorf("a name without a type: %v", err)
	}
	for text, want := range map[string]string{
		enabled + "super.users=User:a,User:b": "separate principals by semicolons",
		minimal + "super.users=User:a":        "every client has full access",
	} {
		c, err := loadText(t, text, "")
		if err != nil || !slices.ContainsFunc(c.Warnings, func(w Warning) bool { return strings.Contains(w.Text, want) }) {
			t.Errorf("no warning %q: %v", want, err)
		}
	}
}
