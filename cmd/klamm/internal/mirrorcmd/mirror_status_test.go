package mirrorcmd

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/admin"
)

func TestTextFromTheSourceStaysOnItsLine(t *testing.T) {
	const text = "a\n\x1b[2Jb"
	m := &admin.Mirror{SourceClusterID: text, Waiting: text, Problems: []string{text}, Topics: []*admin.MirrorTopic{
		{Name: "orders", State: "mirroring", CaughtUp: true, Lag: -1, BehindMs: -1, Problems: []string{text, text}},
	}}
	var out strings.Builder
	if err := printMirror(&out, m); err != nil || strings.Contains(out.String(), "a\n") || strings.Contains(out.String(), "\x1b") || !strings.Contains(out.String(), "mirroring  ?    ?") {
		t.Errorf("%v:\n%s", err, &out)
	}
}
