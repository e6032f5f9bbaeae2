package restore

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/metadata/record"
)

func TestLockoutRisk(t *testing.T) {
	const allow, deny = kmsg.ACLPermissionTypeAllow, kmsg.ACLPermissionTypeDeny
	closed := config.Authorization{Enabled: true, SuperUsers: []string{"User:root"}}
	for _, test := range []struct {
		settings            config.Authorization
		operator, principal string
		permission          kmsg.ACLPermissionType
		risky               bool
	}{
		{closed, "User:broker", "User:broker", allow, false},
		{closed, "User:broker", "User:broker", deny, true},
		{closed, "User:broker", "User:*", deny, true},
		{closed, "User:broker", "User:eve", deny, false},
		{closed, "User:*", "User:eve", deny, true},
		{closed, "User:root", "User:*", deny, false},
		{config.Authorization{Enabled: true, AllowIfNoACL: true}, "User:root", "User:eve", allow, true},
		{config.Authorization{}, "User:root", "User:eve", allow, true},
	} {
		current := map[acl]bool{{principal: test.operator, kind: kmsg.ACLResourceTypeCluster, operation: kmsg.ACLOperationClusterAction, permission: allow}: true}
		added := []*record.AccessControlEntry{{Principal: test.principal, PermissionType: int8(test.permission)}}
		if risk := lockoutRisk(test.settings, current, added); (risk != "") != test.risky {
			t.Errorf("%+v: got %q", test, risk)
		}
	}
}
