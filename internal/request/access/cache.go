package access

import (
	"hash/maphash"
	"strings"
	"sync/atomic"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/metadata"
)

const (
	cacheSlots = 1024
	// maxCachedName is the longest topic name. It limits what a client can make the cache hold.
	maxCachedName = 249
)

// decisionCache keeps recent decisions, because producers and consumers ask the same
// question with every request. A decision is valid only for the image it was made with.
type decisionCache struct {
	img   *metadata.Image
	slots [cacheSlots]atomic.Pointer[cachedDecision]
}

type cacheKey struct {
	client auth.Client
	question
}

type cachedDecision struct {
	key      cacheKey
	decision auth.Decision
}

var cacheSeed = maphash.MakeSeed()

// decide returns what the authorizer decides with this image.
func (g *Guard) decide(img *metadata.Image, client auth.Client, q question) auth.Decision {
	cache := g.cache.Load()
	if cache == nil || cache.img != img {
		cache = &decisionCache{img: img}
		g.cache.Store(cache)
	}
	key := cacheKey{client, q}
	slot := &cache.slots[maphash.Comparable(cacheSeed, key)%cacheSlots]
	if hit := slot.Load(); hit != nil && hit.key == key {
		return hit.decision
	}
	decision := g.cfg.Authorizer.Decide(img, client, q.op, q.kind, q.name)
	if len(q.name) <= maxCachedName {
		key.name = strings.Clone(q.name) // the name may point into a request buffer
		slot.Store(&cachedDecision{key, decision})
	}
	return decision
}
