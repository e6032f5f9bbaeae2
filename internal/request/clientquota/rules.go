package clientquota

import (
	"crypto/sha256"
	"encoding/hex"
	"net/netip"
	"strings"

	"github.com/klamm/klamm/metadata"
)

// Kind is what a quota limits.
type Kind int

// The kinds of quotas, with the units of their rates.
const (
	Produce    Kind = iota // bytes
	Fetch                  // bytes
	Request                // nanoseconds of handling
	Mutation               // partitions
	Connection             // connections
	kinds
)

// String returns the key under which the quota is set.
func (k Kind) String() string {
	return [kinds]string{"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate", "connection_creation_rate"}[k]
}

// nanosPerPercent converts request_percentage to nanoseconds a second.
const nanosPerPercent = 1e7

// scope says how an entity refers to users or to client ids.
type scope int8

const (
	absent    scope = iota // all share the quota
	byDefault              // each has the quota for itself
	named
)

// entity identifies a quota. With the names that its defaults stand for, it
// identifies the clients that share a bucket. An IP address takes the user's place.
type entity struct {
	userScope, clientScope scope
	user, client           string
}

// precedence lists the entities that can apply to a client, the strongest first.
var precedence = [...]entity{
	{userScope: named, clientScope: named},
	{userScope: named, clientScope: byDefault},
	{userScope: named},
	{userScope: byDefault, clientScope: named},
	{userScope: byDefault, clientScope: byDefault},
	{userScope: byDefault},
	{clientScope: named},
	{clientScope: byDefault},
}

// with fills in the names whose scope is at least the given one.
func (e entity) with(least scope, user, client string) entity {
	if e.userScope >= least {
		e.user = user
	}
	if e.clientScope >= least {
		e.client = client
	}
	return e
}

// grant is the quota that applies to a client.
type grant struct {
	rate   float64 // per second
	rule   entity  // as it is configured
	holder entity  // who shares the bucket
}

// rules are the quotas of one image. They are immutable.
type rules struct {
	rates [kinds]map[entity]float64
	hosts map[string]float64 // connection quotas that name a host instead of an address
}

// newRules returns nil if the image has no quotas.
func newRules(img *metadata.Image) *rules {
	var r *rules
	for parts, quotas := range img.Quotas() {
		if r == nil {
			r = &rules{hosts: make(map[string]float64)}
		}
		for _, quota := range quotas {
			for kind := range kinds {
				if quota.Key == kind.String() && quota.Value > 0 {
					r.add(kind, parts, quota.Value)
				}
			}
		}
	}
	return r
}

func (r *rules) add(kind Kind, parts metadata.QuotaEntity, rate float64) {
	var e entity
	if kind == Connection {
		e.userScope, e.user = partOf(parts, "ip")
		if address, err := netip.ParseAddr(e.user); err == nil {
			e.user = addressName(address)
		} else if e.userScope == named {
			r.hosts[e.user] = rate
			return
		}
	} else {
		e.userScope, e.user = partOf(parts, "user")
		e.clientScope, e.client = partOf(parts, "client-id")
	}
	if kind == Request {
		rate *= nanosPerPercent
	}
	if r.rates[kind] == nil {
		r.rates[kind] = make(map[entity]float64)
	}
	r.rates[kind][e] = rate
}

func partOf(parts metadata.QuotaEntity, kind string) (scope, string) {
	switch name, ok := parts.Part(kind); {
	case !ok:
		return absent, ""
	case name == nil:
		return byDefault, ""
	default:
		return named, *name
	}
}

// find returns a client's quota of one kind. r may be nil.
func (r *rules) find(kind Kind, principal, clientID string) (grant, bool) {
	if r == nil || len(r.rates[kind]) == 0 {
		return grant{}, false
	}
	_, user, _ := strings.Cut(principal, ":")
	for _, e := range precedence {
		rule := e.with(named, user, clientID)
		if rate, ok := r.rates[kind][rule]; ok {
			return grant{rate: rate, rule: rule, holder: e.with(byDefault, shorten(user), shorten(clientID))}, true
		}
	}
	return grant{}, false
}

// maxNameBytes bounds the names that a bucket keeps. A client id may have 32 KiB.
const maxNameBytes = 200

func shorten(name string) string {
	if len(name) <= maxNameBytes {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	return name[:maxNameBytes/2] + "..." + hex.EncodeToString(sum[:16])
}
