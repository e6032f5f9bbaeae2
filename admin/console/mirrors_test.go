package console

import (
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/klamm/klamm/admin"
)

func TestMenuHasMirrorsOnlyIfThereIsOne(t *testing.T) {
	c := New(Config{})
	for _, has := range []bool{false, true} {
		c.anyone.hasMirrors.Store(has)
		r, w := httptest.NewRequest("GET", "http://localhost/manual", nil), httptest.NewRecorder()
		c.handler().ServeHTTP(w, r)
		if got := strings.Contains(w.Body.String(), `href="/mirrors"`); got != has {
			t.Errorf("with a mirror: %t; in the menu: %t", has, got)
		}
	}
}

func TestMirrorShowsProblemsFirstAndAsText(t *testing.T) {
	m := &admin.Mirror{Name: "old", OffsetsAgeMs: -1, Problems: []string{"<script>"}, Topics: []*admin.MirrorTopic{
		{Name: "archive", State: "mirroring", SourceDeleted: true},
		{Name: "orders", State: "mirroring", CaughtUp: true, Lag: 1200},
		{Name: "prices", State: "mirroring", Lag: -1, BehindMs: -1, Problems: []string{"<b>stopped"}},
	}}
	var page strings.Builder
	if err := mirrorStatus(query{url.Values{}}, m).Render(&page); err != nil {
		t.Fatal(err)
	}
	rest := page.String()
	for _, want := range []string{"&lt;script&gt;", "prices", "first copy", "–", "&lt;b&gt;stopped", "orders", "1,200", "archive", "kept"} {
		var found bool
		if _, rest, found = strings.Cut(rest, want); !found {
			t.Fatalf("%s is missing or out of order in %s", want, &page)
		}
	}
}
