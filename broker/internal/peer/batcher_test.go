package peer

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
)

// word is an item whose key is its first letter, and whose weight is its length.
type word string

func (w word) Key() byte   { return w[0] }
func (w word) Weight() int { return len(w) }

func TestItemsAreBatchedWhileAllLinksAreBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var sent []string
		b := NewBatcher(nil, func(ctx context.Context, _ *Link, items []word) {
			keys := ""
			for _, w := range items {
				keys += string(w.Key())
			}
			mu.Lock()
			sent = append(sent, keys)
			mu.Unlock()
			<-ctx.Done() // the broker does not respond
		})
		expect := func(want ...string) {
			t.Helper()
			synctest.Wait()
			if slices.Sort(sent); !slices.Equal(sent, want) {
				t.Errorf("sent %q, want %q", sent, want)
			}
			sent = nil
		}
		go b.Run(t.Context())
		for range linksPerBroker {
			b.Add(1, "a")
			expect("a")
		}
		for _, w := range []word{"b", "c", "b", "d", word(strings.Repeat("e", maxBatchWeight+1)), "f"} {
			b.Add(1, w)
		}
		b.Add(2, "z")
		expect("z")
		b.Interrupt(1)
		expect("bc", "bd", "e", "f")
	})
}
