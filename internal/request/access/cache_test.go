package access

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

func TestCachedDecisionsEqualTheAuthorizers(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	// There are more questions than slots, so some share a slot.
	ask := func() (auth.Client, question) {
		client := auth.Client{Principal: fmt.Sprint("User:", rng.IntN(8)), Address: netip.AddrFrom4([4]byte{10, 0, 0, byte(rng.IntN(4))})}
		return client, question{kmsg.ACLOperationRead + kmsg.ACLOperation(rng.IntN(3)), kmsg.ACLResourceTypeTopic + kmsg.ACLResourceType(rng.IntN(2)), fmt.Sprint(rng.IntN(8))}
	}
	g, img := newGuard(nil, false), metadata.Empty()
	for round := range 20 {
		delta := metadata.NewDelta(img)
		for i := range 100 {
			client, q := ask()
			err := delta.Replay(&record.AccessControlEntry{
				ACLID: protocol.UUID{1, byte(round), byte(i)}, Principal: client.Principal, Host: client.Address.String(),
				Operation: int8(q.op), ResourceType: int8(q.kind), ResourceName: q.name,
				PatternType: int8(kmsg.ACLResourcePatternTypeLiteral), PermissionType: int8(kmsg.ACLPermissionTypeDeny) + int8(rng.IntN(2)),
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		previous := img
		img = delta.Apply(img.Offset()+1, 0, 0)
		// A request that began earlier still decides with the previous image.
		for _, img := range []*metadata.Image{img, previous, img} {
			for range 2000 {
				client, q := ask()
				if got, want := g.decide(img, client, q), g.cfg.Authorizer.Decide(img, client, q.op, q.kind, q.name); got != want {
					t.Fatalf("%v asks %v: got %v, want %v", client, q, got, want)
				}
			}
		}
	}
}
