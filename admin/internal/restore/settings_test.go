package restore_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin/internal/restore"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// closed is an authorizer that denies what no ACL allows.
var closed = config.Authorization{Enabled: true}

// addUser gives a user a SCRAM credential, a quota, and a group with a config. All are derived from n.
func (s *state) addUser(name string, n byte) {
	key := bytes.Repeat([]byte{n}, 32)
	s.apply(
		&record.UserScramCredential{Name: name, Mechanism: 1, Salt: key, StoredKey: key, ServerKey: key, Iterations: 4096},
		&record.ClientQuota{Entity: []record.QuotaEntity{{Type: "user", Name: &name}}, Key: "producer_byte_rate", Value: float64(n)},
	)
	s.configure(metadata.ResourceGroup, name, fmt.Sprint("consumer.session.timeout.ms=", 50000+int(n)))
}

// describeUser returns what addUser has set.
func (s *state) describeUser(name string) string {
	credential, _ := s.image.ScramCredential(name, 1)
	if credential == nil {
		return "none"
	}
	rate, _ := s.image.Quota(metadata.QuotaEntity{{Type: "user", Name: &name}}, "producer_byte_rate")
	timeout, _ := s.image.Config(metadata.Resource{Type: metadata.ResourceGroup, Name: name}, "consumer.session.timeout.ms")
	return fmt.Sprintf("salt %d, keys %d and %d, rate %v, timeout %s", credential.Salt[0], credential.StoredKey[0], credential.ServerKey[0], rate, timeout)
}

// allow lets a user read orders.
func (s *state) allow(user string) {
	s.apply(&record.AccessControlEntry{
		ACLID: protocol.NewUUID(), ResourceType: int8(kmsg.ACLResourceTypeTopic), ResourceName: "orders", PatternType: int8(kmsg.ACLResourcePatternTypeLiteral),
		Principal: "User:" + user, Host: "*", Operation: int8(kmsg.ACLOperationRead), PermissionType: int8(kmsg.ACLPermissionTypeAllow),
	})
}

func (s *state) principals() (all []string) {
	for r := range s.image.ACLs() {
		all = append(all, r.Principal)
	}
	slices.Sort(all)
	return all
}

func TestARestoreAddsOnlyTheSettingsThatTheClusterLacks(t *testing.T) {
	run(t, func(t *testing.T, s *source, c *target) {
		for _, name := range []string{"alice", "bob"} {
			s.addUser(name, 1)
			s.allow(name)
		}
		s.configure(metadata.ResourceBroker, "", "log.retention.ms=1000")
		s.point()
		c.addUser("bob", 2)
		c.allow("bob")
		bob := c.describeUser("bob")

		p := c.mustRestore(restore.Options{Authorization: closed})
		for _, setting := range p.Settings {
			if setting.Added != 1 || setting.Existing != 1 {
				t.Errorf("got %+v, want one added and one existing", setting)
			}
		}
		if len(p.Settings) != 4 || c.describeUser("alice") != s.describeUser("alice") || c.describeUser("bob") != bob {
			t.Errorf("after %+v, alice has %s, and bob %s", p.Settings, c.describeUser("alice"), c.describeUser("bob"))
		}
		if got := c.principals(); !slices.Equal(got, []string{"User:alice", "User:bob"}) {
			t.Errorf("the cluster has ACLs for %v, want one each", got)
		}
		wantLine(t, p.NotRestored, "dynamic configs of broker <default>: log.retention.ms")
	})
}

func TestSettingsComeOnlyWithTheLoadOfAWholeCluster(t *testing.T) {
	run(t, func(t *testing.T, s *source, c *target) {
		s.addUser("alice", 1)
		s.point()
		wantLine(t, c.mustRestore(restore.Options{Topic: "orders"}).NotRestored, "only a restore without --topic adds")
		wantLine(t, c.mustRestore(restore.Options{}).Warnings, "the cluster lacks 1 of the backup's users")
		if got := c.describeUser("alice"); got != "none" {
			t.Errorf("the cluster has got the user, with %s", got)
		}
	})
}

func TestACLsThatCouldLockTheBrokersOutNeedAFlag(t *testing.T) {
	open := config.Authorization{Enabled: true, AllowIfNoACL: true}
	for _, test := range []struct {
		options    restore.Options
		authorizer bool
		warning    string // empty if the ACL is added
	}{
		{restore.Options{Authorization: open, ForceACLs: true}, true, ""},
		{restore.Options{Authorization: open, SkipACLs: true}, true, "ACLs are left out: all 1, because of --skip-acls"},
		{restore.Options{}, false, "the cluster has no authorizer"},
	} {
		run(t, func(t *testing.T, s *source, c *target) {
			s.allow("alice")
			s.point()
			c.wantRefusal(restore.Options{Authorization: open}, "pass --force-acls")
			c.env.Authorizer = test.authorizer
			wantLine(t, c.mustRestore(test.options).Warnings, test.warning)
			if added := len(c.principals()) > 0; added != (test.warning == "") {
				t.Errorf("%+v: the ACL is added: %t", test.options, added)
			}
		})
	}
}

func TestAGroupConfigThatTheClusterRefusesIsLeftOut(t *testing.T) {
	run(t, func(t *testing.T, s *source, c *target) {
		s.configure(metadata.ResourceGroup, "readers", "consumer.session.timeout.ms=1")
		s.point()
		c.intercept = func(req kmsg.Request) kmsg.Response {
			if alter, ok := req.(*kmsg.IncrementalAlterConfigsRequest); !ok || alter.Resources[0].ResourceName != "readers" {
				return nil
			}
			refused := kmsg.IncrementalAlterConfigsResponseResource{ResourceName: "readers", ErrorCode: int16(protocol.ErrInvalidConfig)}
			return &kmsg.IncrementalAlterConfigsResponse{Resources: []kmsg.IncrementalAlterConfigsResponseResource{refused}}
		}
		wantLine(t, c.mustRestore(restore.Options{}).Warnings, `group configs are left out: alter the configs of "readers"`)
		c.wantState("orders", metadata.RestoreCopying)
	})
}
