package metadatacmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/klamm/klamm/metadata/inspect"
)

func TestExplanationOfManyPartitionsListsThoseInOneState(t *testing.T) {
	e := &inspect.Explanation{Topic: "t"}
	for i, state := range []string{"online", "online", "online", "offline", "online", "offline"} {
		e.Partitions = append(e.Partitions, inspect.PartitionExplanation{Partition: int32(i), State: state, Lines: []string{fmt.Sprintf("t-%d is %s", i, state)}})
	}
	const want = "t-0 is online\nalso online: partitions 1-2,4\n\nt-3 is offline\nalso offline: partitions 5\n\nt has 6 partitions: 4 online; 2 offline\n"
	var out strings.Builder
	if err := printByState(&out, e); err != nil || !strings.HasPrefix(out.String(), want) {
		t.Errorf("got %q, %v; want %q", &out, err, want)
	}
}
