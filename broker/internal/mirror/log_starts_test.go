package mirror

import (
	"testing"

	"github.com/klamm/klamm/broker/replica"
)

func TestLogStartRisesOnlyToWhatThePassHasMarkedAndReleased(t *testing.T) {
	testCopy(t, func(t *testing.T, c *copyTest) {
		r := c.fetcher.router
		r.partitions = map[*replica.Partition]*partition{c.replica: c.partition}
		mark := func(pass int64) { r.stepLogStarts(logStartsRequest{Mark: startsMark{Nanos: pass}}) }
		release := func(pass int64, floors map[string]map[int32]int64, want string) {
			t.Helper()
			r.stepLogStarts(logStartsRequest{Mark: startsMark{Nanos: pass}, Release: true, Floors: floors})
			c.nextFetch(c.fetcher)
			c.mustHave(t, want)
		}
		free := map[string]map[int32]int64{"t": {}}
		mustNote(t, c.respond(0, 4, at(t, 0, "a"), at(t, 1, "b"), at(t, 2, "c"), at(t, 3, "d")), "")
		mark(1)
		mustNote(t, c.respond(3, 4), "") // a deletion after the groups may have been read
		release(1, free, "0=a 1=b 2=c 3=d")
		mark(2)
		release(1, free, "0=a 1=b 2=c 3=d")
		release(2, nil, "0=a 1=b 2=c 3=d")
		release(2, map[string]map[int32]int64{"t": {0: 1}}, "1=b 2=c 3=d")
		release(2, free, "3=d")
	})
}
