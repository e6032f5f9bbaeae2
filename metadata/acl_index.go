package metadata

import (
	"bytes"
	"iter"
	"strings"

	"github.com/tidwall/btree"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata/record"
)

// ACLPattern is the set of resources that an ACL applies to.
type ACLPattern struct {
	Kind     kmsg.ACLResourceType
	Prefixed bool
	Name     string
}

// aclEntry orders the ACLs by pattern, principal and id. acl is nil in a search key.
type aclEntry struct {
	ACLPattern
	last      bool // in a search key: sorts after all ACLs of the pattern
	principal string
	acl       *record.AccessControlEntry
}

func indexACL(acl *record.AccessControlEntry) aclEntry {
	prefixed := kmsg.ACLResourcePatternType(acl.PatternType) == kmsg.ACLResourcePatternTypePrefixed
	return aclEntry{ACLPattern{kmsg.ACLResourceType(acl.ResourceType), prefixed, acl.ResourceName}, false, acl.Principal, acl}
}

func (a aclEntry) less(b aclEntry) bool {
	switch {
	case a.Kind != b.Kind:
		return a.Kind < b.Kind
	case a.Prefixed != b.Prefixed:
		return b.Prefixed
	case a.Name != b.Name:
		return a.Name < b.Name
	case a.last != b.last:
		return b.last
	case a.principal != b.principal:
		return a.principal < b.principal
	case a.acl == nil || b.acl == nil:
		return b.acl != nil
	}
	return bytes.Compare(a.acl.ACLID[:], b.acl.ACLID[:]) < 0
}

// ACLPatternsOf yields the patterns that have ACLs and cover a resource: its name, the
// wildcard, and its prefixes from the longest down.
func (img *Image) ACLPatternsOf(kind kmsg.ACLResourceType, name string) iter.Seq[ACLPattern] {
	return func(yield func(ACLPattern) bool) {
		for i, literal := range [...]ACLPattern{{kind, false, name}, {kind, false, "*"}} {
			if (i == 0 || name != "*") && img.lastACLPattern(literal) == literal && !yield(literal) {
				return
			}
		}
		// The last pattern that sorts before a name shares at least as long a prefix with it as any
		// prefix pattern of that name.
		for name != "" {
			found := img.lastACLPattern(ACLPattern{kind, true, name})
			if found.Kind != kind || !found.Prefixed || found.Name == "" {
				return
			}
			if !strings.HasPrefix(name, found.Name) {
				name = commonPrefix(name, found.Name)
				continue
			}
			if !yield(found) {
				return
			}
			name = found.Name[:len(found.Name)-1]
		}
	}
}

// walkACLIndex visits the index from an entry on. Each request is authorized with it, so it calls
// the B-tree directly: a call through the interface would move visit to the heap. It is not inlined
// for the reason given at tree.
//
//go:noinline
func (img *Image) walkACLIndex(from aclEntry, descending bool, visit func(aclEntry) bool) {
	switch index, _ := img.aclIndex.tree.(*btree.BTreeG[aclEntry]); {
	case index == nil:
	case descending:
		index.Descend(from, visit)
	default:
		index.Ascend(from, visit)
	}
}

// lastACLPattern returns the greatest pattern up to p, or the zero value.
func (img *Image) lastACLPattern(p ACLPattern) (found ACLPattern) {
	img.walkACLIndex(aclEntry{ACLPattern: p, last: true}, true, func(e aclEntry) bool {
		found = e.ACLPattern
		return false
	})
	return found
}

func commonPrefix(a, b string) string {
	n := 0
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return a[:n]
}

// ACLsOf yields the ACLs with exactly this pattern and principal.
func (img *Image) ACLsOf(p ACLPattern, principal string) iter.Seq[*record.AccessControlEntry] {
	return func(yield func(*record.AccessControlEntry) bool) {
		img.walkACLIndex(aclEntry{ACLPattern: p, principal: principal}, false, func(e aclEntry) bool {
			return e.ACLPattern == p && e.principal == principal && yield(e.acl)
		})
	}
}
