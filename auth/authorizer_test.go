package auth

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

func replay(t testing.TB, img *metadata.Image, records ...record.Record) *metadata.Image {
	t.Helper()
	return imagetest.Delta(t, img, records...).Apply(img.Offset()+1, 0, 0)
}

func pick[T any](rng *rand.Rand, from ...T) T { return from[rng.IntN(len(from))] }

func randomName(rng *rand.Rand) (name string) {
	for range 1 + rng.IntN(4) {
		name += pick(rng, "a", "b", "c", "*")
	}
	return name
}

// naive decides by reading every ACL.
func naive(acls []*record.AccessControlEntry, open bool, c Client, op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) bool {
	covered, allowed := false, false
	for _, acl := range acls {
		named := acl.ResourceName == name || acl.ResourceName == "*"
		if acl.PatternType == int8(kmsg.ACLResourcePatternTypePrefixed) {
			named = strings.HasPrefix(name, acl.ResourceName)
		}
		if acl.ResourceType != int8(kind) || !named {
			continue
		}
		covered = true
		if (acl.Principal == c.Principal || acl.Principal == "User:*") && (acl.Host == "*" || acl.Host == c.Address.String()) && covers(acl, op) {
			if !allows(acl) {
				return false
			}
			allowed = true
		}
	}
	return allowed || open && !covered
}

func TestIndexAgreesWithReadingEveryACL(t *testing.T) {
	for seed := range uint64(40) {
		rng, img := rand.New(rand.NewPCG(seed, 0)), metadata.Empty()
		a := Authorizer{AllowIfNoACL: seed%2 == 0}
		var acls []*record.AccessControlEntry
		kinds := []kmsg.ACLResourceType{kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeGroup}
		for step := range 60 {
			if len(acls) > 0 && rng.IntN(4) == 0 {
				i := rng.IntN(len(acls))
				img, acls = replay(t, img, &record.RemoveAccessControlEntry{ACLID: acls[i].ACLID}), slices.Delete(acls, i, i+1)
			} else {
				acl := &record.AccessControlEntry{
					ACLID: protocol.UUID{byte(step)}, ResourceType: int8(pick(rng, kinds...)), ResourceName: randomName(rng), PatternType: pick[int8](rng, 3, 4),
					Principal: pick(rng, "User:a", "User:b", "User:*"), Host: pick(rng, "*", "*", "192.0.2.1"),
					Operation: pick[int8](rng, 2, 3, 4, 8), PermissionType: pick[int8](rng, 2, 3, 3, 3),
				}
				img, acls = replay(t, img, acl), append(acls, acl)
			}
			for range 20 {
				c := Client{pick(rng, "User:a", "User:b", "User:c"), netip.MustParseAddr(pick(rng, "192.0.2.1", "192.0.2.2"))}
				op, kind, name := pick[kmsg.ACLOperation](rng, 3, 4, 8), pick(rng, kinds...), randomName(rng)
				want := naive(acls, a.AllowIfNoACL, c, op, kind, name)
				if got := a.Decide(img, c, op, kind, name); got.Allowed != want {
					t.Fatalf("seed %d, step %d: %v %s on %s: allowed is %t because of %s", seed, step, c, op, name, got.Allowed, got)
				}
				if want && !a.AllowsSome(img, c, op, kind) {
					t.Fatalf("seed %d, step %d: %v may %s %s, but no resource of its type", seed, step, c, op, name)
				}
			}
		}
	}
}

func TestHostMatching(t *testing.T) {
	for _, test := range []struct {
		host, address string
		want          bool
	}{
		{"0:0:0:0:0:0:0:1", "::1", true},
		{"::1", "::1", true},
		{"192.0.2.1", "::ffff:192.0.2.1", true},
		{"fe80::/10", "fe80::1%eth0", true},
		{"2001:db8::/32", "2001:db9::1", false},
		{"0.0.0.0/0", "::1", false},
		{"localhost", "127.0.0.1", false},
		{"", "127.0.0.1", false},
	} {
		if got := matchesHost(test.host, netip.MustParseAddr(test.address)); got != test.want {
			t.Errorf("%+v: %t", test, got)
		}
	}
}

// manyACLs has 10,000 ACLs: literal ones, prefixes, and many principals on the topic shared.
func manyACLs(t testing.TB) *metadata.Image {
	var records []record.Record
	for i := range 10_000 {
		acl := &record.AccessControlEntry{
			ACLID: protocol.UUID{byte(i), byte(i >> 8)}, ResourceType: 2, PatternType: 3, ResourceName: "shared",
			Principal: fmt.Sprint("User:u", i), Host: "*", Operation: 4, PermissionType: 3,
		}
		if i%3 > 0 {
			acl.ResourceName, acl.PatternType = fmt.Sprint("team", i, "."), int8(2+i%3)
		}
		records = append(records, acl)
	}
	return replay(t, metadata.Empty(), records...)
}

func TestDecideDoesNotAllocate(t *testing.T) {
	img, a := manyACLs(t), Authorizer{}
	allocations := testing.AllocsPerRun(10, func() {
		if !a.Decide(img, Client{Principal: "User:u5000"}, kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTopic, "team5000.orders").Allowed {
			t.Error("denied")
		}
	})
	if allocations > 0 {
		t.Errorf("%v allocations", allocations)
	}
}

func BenchmarkDecide(b *testing.B) {
	img, a := manyACLs(b), Authorizer{}
	for topic, principal := range map[string]string{"shared": "User:u6000", "team5000.orders": "User:u5000"} {
		b.Run(topic, func(b *testing.B) {
			for b.Loop() {
				a.Decide(img, Client{Principal: principal}, kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTopic, topic)
			}
		})
	}
}
