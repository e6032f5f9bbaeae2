package group

import (
	"fmt"
	"testing"
)

func TestTopicsAreReadOnlyFromAWellFormedSubscription(t *testing.T) {
	for metadata, want := range map[string]string{
		"\x00\x00" + "\x00\x00\x00\x00":                         "map[] true",
		"\x00\x00" + "\x00\x00\x00\x01" + "\x00\x00":            "map[:{}] true",
		"\x00\x09" + "\x00\x00\x00\x02" + "\x00\x01a\x00\x02bc": "map[a:{} bc:{}] true",
		"\x00\x00" + "\x00\x00\x00":                             "map[] false",
		"\xff\xff" + "\x00\x00\x00\x00":                         "map[] false",
		"\x00\x00" + "\xff\xff\xff\xff":                         "map[] false",
		"\x00\x00" + "\x00\x00\x00\x01" + "\x00":                "map[] false",
		"\x00\x00" + "\x00\x00\x00\x01" + "\x00\x02a":           "map[] false",
		"\x00\x00" + "\x00\x00\x00\x01" + "\xff\xff":            "map[] false",
	} {
		topics := map[string]struct{}{}
		ok := readTopics([]byte(metadata), topics)
		if got := fmt.Sprint(topics, ok); got != want {
			t.Errorf("%q gives %s, want %s", metadata, got, want)
		}
	}
}
