package grammar

import "testing"

func TestFirstNamesCountsTheOthers(t *testing.T) {
	for count, want := range []string{"", "a", "a, b", "a, b and 1 more"} {
		if got := FirstNames([]string{"a", "b", "c"}[:count], 2); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
