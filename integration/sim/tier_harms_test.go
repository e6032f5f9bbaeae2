package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/wire/problem"
)

// reports reports whether any broker has a problem of a kind whose message contains a text.
func (s tierScript) reports(kind problem.Kind, text string) bool {
	for _, n := range s.brokers() {
		if n.running() != nil && strings.Contains(fmt.Sprint(n.reported(kind)), text) {
			return true
		}
	}
	return false
}

// harm loses, changes or archives an object, and returns what restores it.
func (s tierScript) harm(key string) (restore func()) {
	data := s.tiers.get(key)
	s.tiers.removed = key
	kind := s.rng.IntN(3)
	s.tracef("%s is %s", key, []string{"lost", "changed", "archived"}[kind])
	switch kind {
	case 0:
		s.tiers.must(s.tiers.direct.Delete(s.done, key))
	case 1:
		s.tiers.direct.Corrupt(key, int64(len(data)-1-s.rng.IntN(4)))
	case 2:
		s.tiers.direct.Archive(key)
	}
	return func() {
		s.tiers.must(s.tiers.direct.Delete(s.done, key))
		s.tiers.must(s.tiers.direct.Put(s.done, key, objectstore.Bytes(data)))
	}
}

// swapStore hides all objects, as an unmounted volume does. The result brings them back, and hides what
// was written in between.
func (s tierScript) swapStore() (swapBack func()) {
	replace := func(objects map[string][]byte) map[string][]byte {
		before := map[string][]byte{}
		for _, o := range s.tiers.list("") {
			before[o.Key] = s.tiers.get(o.Key)
			s.tiers.must(s.tiers.direct.Delete(s.done, o.Key))
		}
		for key, data := range objects {
			s.tiers.must(s.tiers.direct.Put(s.done, key, objectstore.Bytes(data)))
		}
		return before
	}
	s.tracef("the store is swapped for an empty one")
	s.tiers.swapped = true
	own := replace(nil)
	return func() {
		replace(own)
		s.tiers.swapped = false
	}
}

// TestTieredHarms damages single objects and swaps the store, between elections. No consumer reads
// meanwhile, so the brokers must notice by themselves.
func TestTieredHarms(t *testing.T) {
	for i := range uint64(*seeds+19) / 20 {
		seed := *firstSeed + i
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) {
			tierSetup{seed: seed, brokers: 2, segmentBytes: 100, bucket: workingBucket}.play(t, "safe", func(s tierScript) {
				var written []string
				write := func() {
					for range 3 {
						written = append(written, fmt.Sprint("v", len(written)))
						s.write(written[len(written)-1])
					}
				}
				write()
				for round := range 6 {
					write()
					s.awaitOffloaded(s.first, s.second)
					if s.rng.IntN(2) == 0 {
						s.lead([]*node{s.first, s.second}[s.rng.IntN(2)])
					}
					segments := s.tiers.manifest(s.key()).Segments
					pick := func(segment int) string {
						return s.tiers.folder(s.key()).Prefix + []string{segments[segment].LogName(), segments[segment].MetaName()}[s.rng.IntN(2)]
					}
					switch round % 3 {
					case 0: // the leader has the newest segment's records
						key := pick(len(segments) - 1)
						s.harm(key)
						s.await("the segment is uploaded again", func() bool {
							return !s.tiers.manifest(s.key()).Names()[strings.TrimPrefix(key, s.tiers.folder(s.key()).Prefix)]
						})
						s.tiers.must(s.tiers.direct.Delete(s.done, key)) // swapStore could not put it back as it is
					case 1:
						key := pick(s.rng.IntN(len(segments) - 2))
						restore := s.harm(key)
						s.await("health names the object", func() bool { return s.reports(problem.RemoteUnreadable, key) })
						restore()
					case 2:
						start, swapBack := s.logOf(s.first).LocalLogStartOffset(), s.swapStore()
						write()
						s.await("health names the identity object", func() bool { return s.reports(problem.RemoteUnavailable, "identity object") })
						s.drive(s.between(0, 2*time.Second), nil)
						s.require(s.logOf(s.first).LocalLogStartOffset() == start, "a broker has deleted segments for another store")
						swapBack()
					}
					s.await("the report ends", func() bool { return !s.reports(problem.RemoteUnreadable, "broker") })
				}
				s.expect(strings.Join(written, " "))
			})
		})
	}
}
