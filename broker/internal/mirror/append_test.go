package mirror

import (
	"testing"
	"time"

	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/protocol/batch"
)

// The copy has just begun, with a record that is older than delete.retention.ms. Offset 1 had its tombstone or its marker.
func TestGapOnAnotherReplicaOfTheSourceIsNoted(t *testing.T) {
	first, second := route{address: "a", epoch: 1}, route{address: "b", epoch: 2}
	for name, tt := range map[string]struct {
		from, to           route
		caughtUp, restarts bool
		want               mirrorstate.Note
	}{
		"same leader":                 {from: first, to: first},
		"new leader":                  {from: first, to: second, want: mirrorstate.Unverified},
		"new leader without epochs":   {from: route{address: "a", epoch: -1}, to: route{address: "b", epoch: -1}, want: mirrorstate.Unverified},
		"new leader after a catch-up": {from: first, to: second, caughtUp: true},
		"restart":                     {from: first, to: second, restarts: true, want: mirrorstate.Unverified},
		"restart after a catch-up":    {from: first, to: second, restarts: true, caughtUp: true},
		"restart in the first epoch":  {from: route{address: "a"}, to: route{address: "a"}, restarts: true},
	} {
		for kind, options := range map[string]batch.Options{"tombstone": {}, "marker": {Transactional: true, Producer: &batch.Producer{ID: 4}}} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				testCopy(t, func(t *testing.T, c *copyTest) {
					c.route = tt.from
					mustNote(t, c.respond(0, 3, build(t, options, "a")), "")
					if tt.caughtUp {
						c.caughtUpMs, c.topic.CaughtUp = time.Now().UnixMilli(), tt.restarts
						c.setState(mirrorstate.Mirroring)
					}
					if tt.restarts {
						c.partition = c.fetcher.router.newPartition(c.leadership, c.topic, progress{}, true)
					}
					c.reconnect()
					c.route = tt.to
					mustNote(t, c.respond(0, 3), "")
					mustNote(t, c.respond(0, 3, at(t, 2, "b")), tt.want)
				})
			})
		}
	}
}
