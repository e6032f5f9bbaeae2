package admin

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// coordinatorPhases says until when a fake coordinator is in each phase. It serves the offsets after the last.
type coordinatorPhases struct{ moving, loading, refusing time.Duration }

// client returns a client of the coordinator. The coordinator still describes the members at the very start,
// so that the request for the offsets is the first to meet a move or a load.
func (p coordinatorPhases) client(t *testing.T) *Client {
	began := time.Now()
	code := func(isOffsetFetch bool) int16 {
		switch passed := time.Since(began); {
		case passed == 0 && !isOffsetFetch:
			return 0
		case passed < p.moving:
			return int16(protocol.ErrNotCoordinator)
		case passed < p.loading, passed < p.refusing && isOffsetFetch:
			return int16(protocol.ErrCoordinatorLoadInProgress)
		}
		return 0
	}
	c := (&offsetsBroker{edit: func(req kmsg.Request, resp kmsg.Response) {
		switch resp := resp.(type) {
		case *kmsg.ApiVersionsResponse:
			addAPIs(resp, kmsg.DescribeGroups)
		case *kmsg.DescribeGroupsResponse:
			for _, id := range req.(*kmsg.DescribeGroupsRequest).Groups {
				resp.Groups = append(resp.Groups, kmsg.DescribeGroupsResponseGroup{Group: id, State: "Empty", ErrorCode: code(false)})
			}
		case *kmsg.OffsetFetchResponse:
			resp.Groups = []kmsg.OffsetFetchResponseGroup{{Group: req.(*kmsg.OffsetFetchRequest).Groups[0].Group, ErrorCode: code(true)}}
		}
	}}).client(t)
	c.cfg.Timeout = DefaultTimeout
	return c
}

func TestRefusedOffsetsAreReportedButALoadIsAwaited(t *testing.T) {
	const s, forever = time.Second, time.Hour
	for name, test := range map[string]struct {
		phases          coordinatorPhases
		groups          int
		listedBy        int32
		refused         bool
		atLeast, atMost time.Duration
	}{
		"refusal":                      {phases: coordinatorPhases{refusing: forever}, refused: true, atMost: 3 * s},
		"refusal of many groups":       {phases: coordinatorPhases{refusing: forever}, groups: 200, refused: true, atMost: 3 * s},
		"refusal after a load":         {phases: coordinatorPhases{loading: 5 * s, refusing: forever}, refused: true, atLeast: 5 * s, atMost: 8 * s},
		"refusal after a move":         {phases: coordinatorPhases{moving: 5 * s, refusing: forever}, refused: true, atLeast: 5 * s, atMost: 8 * s},
		"refusal after a broker's end": {phases: coordinatorPhases{refusing: forever}, listedBy: 7, refused: true, atMost: 3 * s},
		"brief refusal":                {phases: coordinatorPhases{refusing: s}, atMost: 3 * s},
		"long load":                    {phases: coordinatorPhases{loading: 10 * s}, atMost: 13 * s},
		"move, load and brief refusal": {phases: coordinatorPhases{moving: 5 * s, loading: 10 * s, refusing: 11 * s}, atMost: 14 * s},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, began := test.phases.client(t), time.Now()
				ctx, cancel := context.WithTimeout(t.Context(), c.cfg.Timeout)
				defer cancel()
				var listed []GroupSummary
				for i := range max(1, test.groups) {
					listed = append(listed, GroupSummary{ID: fmt.Sprint("g", i), Type: ClassicGroup, Coordinator: cmp.Or(test.listedBy, 1)})
				}
				for _, g := range c.describeGroups(ctx, listed) {
					problems := strings.Join(g.Problems, "; ")
					isExplained := strings.Contains(problems, "not replicated") && strings.Contains(problems, "klamm cluster health")
					if isExplained != test.refused || (problems != "") != test.refused {
						t.Fatalf("group %s has the problems %q", g.ID, problems)
					}
				}
				if took := time.Since(began); took < test.atLeast || took > test.atMost {
					t.Errorf("the description took %v, want %v to %v", took, test.atLeast, test.atMost)
				}
			})
		})
	}
}
