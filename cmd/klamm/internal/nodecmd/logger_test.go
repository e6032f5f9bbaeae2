package nodecmd

import (
	"regexp"
	"strings"
	"testing"
	"time"
)

func TestLogHasMillisecondsAndUnits(t *testing.T) {
	for format, want := range map[string]string{"json": `"took":1500,"time":"[^"]*:\d\d\.\d{3}`, "text": `took=1\.5s`} {
		var out strings.Builder
		log, err := newLogger(&out, "info", format)
		if err != nil {
			t.Fatal(err)
		}
		log.Info().Dur("took", 1500*time.Millisecond).Msg("done")
		if !regexp.MustCompile(want).MatchString(out.String()) {
			t.Errorf("%s does not match %s", &out, want)
		}
	}
}
