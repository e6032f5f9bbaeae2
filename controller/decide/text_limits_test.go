package decide

import (
	"errors"
	"strings"
	"testing"

	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
)

func TestOriginMayHaveExactlyItsLimit(t *testing.T) {
	o := metadata.Origin{State: metadata.RestoreLoading}
	o.Point = strings.Repeat("p", maxOriginBytes-len(o.String()))
	if got, err := parseOrigin([]byte(o.String())); err != nil || got != o {
		t.Errorf("the longest origin gives %v, %v", got, err)
	}
	o.Point += "p"
	if _, err := parseOrigin([]byte(o.String())); err == nil {
		t.Error("a longer origin is accepted")
	}
}

func TestProblemsOfAMirrorMayFillAConfigValue(t *testing.T) {
	problems := make([]mirrorstate.Problem, 1)
	room := record.MaxStringBytes - len(mirrorstate.Encode(problems))
	for excess, want := range []error{nil, errValueTooLong} {
		problems[0].Text = strings.Repeat("p", room+excess)
		e := &mirrorEdit{img: metadata.Empty(), mirror: "m", pending: map[metadata.Resource]map[string]string{}}
		if err := e.recordProblems(&problems); !errors.Is(err, want) || (len(e.records) > 0) != (want == nil) {
			t.Errorf("%d bytes above the limit give %d records and %v, want %v", excess, len(e.records), err, want)
		}
	}
}
