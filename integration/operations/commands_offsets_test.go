//go:build integration

package operations

import (
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/grouptest"
)

// newFile returns a path for a command to create.
func (s shell) newFile(name string) string { return filepath.Join(s.T.TempDir(), name) }

// file returns the path of a new file with the text.
func (s shell) file(text string) string {
	path := s.newFile("input")
	check.WriteFile(s.T, path, text)
	return path
}

// startWithOffsets starts a node with ten records in t-0 and u-0, and the group g at t-0=4, t-1=0 and u-0=7.
func startWithOffsets(t *testing.T) shell {
	s := startNode(t)
	s.expect(0, "topic create t -p 2")
	s.expect(0, "topic create u")
	s.typing(numbers(0, 9)).expect(0, "topic produce t -p 0")
	s.typing(numbers(0, 9)).expect(0, "topic produce u")
	s.typing("\ufefft,0,4\r\n\r\nt,1,0\r\nu,0,7\r\n").expect(0, "group reset-offsets g --from-file - --yes", `3 offset(s) for the new group "g"`)
	return s
}

func TestSavedGroupNameIsNoFormula(t *testing.T) {
	s := startWithOffsets(t)
	s.expect(0, "group reset-offsets =1+1 --from-group g -t u --yes")
	all := s.newFile("all.csv")
	s.expect(0, "group save-offsets =* -o "+all, "apostrophe", "--exact-csv")
	check.Contains(t, string(check.ReadFile(t, all)), "'=1+1")
	s.expect(0, "group delete =1+1 --yes")
	s.expect(0, "group reset-offsets --all --yes --from-file "+all)
	s.prints("group save-offsets =* --exact-csv", "=1+1,u,0,7\n")
}

func TestOffsetsAreSavedCopiedAndRestored(t *testing.T) {
	s := startWithOffsets(t)
	var noted kadm.Offsets
	noted.Add(kadm.Offset{Topic: "u", At: 7, LeaderEpoch: -1, Metadata: "stream time"})
	check.NoError(t, kadm.NewClient(s.Client).CommitAllOffsets(s.Within(), "g", noted))
	saved, undo := s.newFile("g.json"), s.newFile("undo.json")
	s.expect(0, "group save-offsets g -o "+saved, "saved 3 offset(s) of 1 group(s)")
	s.expect(2, "group save-offsets g -o "+saved, "exists already")
	s.prints("group save-offsets g --csv", "t,0,4\nt,1,0\nu,0,7\n")

	s.expect(0, "group reset-offsets g --to end -t t --yes --save-undo "+undo)
	s.expect(2, "group reset-offsets g --to end -t t --yes --save-undo "+undo, "exists already")
	s.expect(0, "group reset-offsets g --yes --from-file "+undo, "t 0 10 4\n", "committed 2 offset(s)", "keeps its offsets in 1 other")
	s.prints("topic consume t -g g -n 1", "4\n")

	s.expect(0, "group reset-offsets copy --from-group g --yes", "t 0 - 5\n", "u 0 - 7\n")
	s.expect(0, "group save-offsets copy", `"metadata": "stream time"`)
	s.expect(1, "group reset-offsets other --yes --from-file "+saved, `no offsets of group "other"`, "--from-group")
	s.expect(0, "group reset-offsets other --from-group g -t u --yes --from-file "+saved, "committed 1 offset(s)")
	s.expect(1, "group reset-offsets other --from-group g -t t/2", "none in t-2")
	s.expect(2, "group reset-offsets other --from-group g --from-group copy", "takes one value for --from-group")
	s.expect(2, "group reset-offsets g --from-group groups/g", "names the group that is to be changed")

	all := s.newFile("all.csv")
	s.expect(0, "group save-offsets * -o "+all, "7 offset(s) of 3 group(s)")
	s.expect(0, "group delete g copy other --yes")
	check.Equal(t, "the groups of one topic", len(decode[[]admin.OffsetPlan](s, "group reset-offsets --all -t t --dry-run --from-file "+all)), 2)
	check.Equal(t, "the restored groups", len(decode[[]admin.OffsetPlan](s, "group reset-offsets --all --yes --from-file "+all)), 3)
	s.prints("group save-offsets * --csv", string(check.ReadFile(t, all)))

	described := s.file(s.expect(0, "group describe g --json"))
	member := grouptest.Join(s.World, grouptest.Types[0], "g", "m", "t")
	s.expect(1, "group reset-offsets g --yes --from-file "+described, "stop the group's members first")
	s.expect(0, "group reset-offsets copy --from-group g --dry-run", `group "g" has 1 member(s)`)
	member.Leave()
	s.expect(0, "group reset-offsets g --yes --from-file "+described, "t 0 5 5\n")
}

func TestSavedOffsetsThatNoLongerFitAreNamed(t *testing.T) {
	s := startWithOffsets(t)
	restore := "group reset-offsets g --yes --from-file " + s.file(s.expect(0, "group save-offsets g"))
	s.expect(0, "topic delete-records t/0 --before 6 --yes")
	s.expect(0, restore, "t 0 4 6 clamped: the saved offset 4 is outside", "1 saved offset(s) are before the start")

	s.expect(0, "topic delete u --yes")
	s.await(1, restore, `topic "u" does not exist`, "committed 2 offset(s)")
	s.expect(1, restore+" -t u", "gets none of the saved offsets")
	s.expect(0, "topic create u")
	s.expect(1, restore, `topic "u" has the ID`, "--ignore-topic-ids")
	s.expect(0, restore+" -t t")
	s.expect(0, restore+" --ignore-topic-ids", "0 clamped: the saved offset 7", "beyond the end")
	s.typing("u,0,0\nu,1,0\n").expect(1, "group reset-offsets g --from-file - --dry-run", `topic "u" has only 1 partition(s)`)
	s.typing("u,0,x\n").expect(2, "group reset-offsets g --from-file -", `standard input: line 1: "x" is not an offset`)
}

func TestShareGroupIsRestoredAsAShareGroup(t *testing.T) {
	s := startWithOffsets(t)
	grouptest.Join(s.World, admin.ShareGroup, "workers", "m", "u").Leave()
	s.expect(0, "group reset-offsets workers --from-group g -t u --yes")
	s.await(0, "group describe workers", "type share", "u 0 7 10 3")
	saved := s.file(s.expect(0, "group save-offsets workers"))
	s.expect(0, "group delete workers --yes")
	s.expect(0, "group reset-offsets workers --yes --from-file "+saved, "created as a share group", "delivered again")
	s.await(0, "group describe workers", "type share", "u 0 7 10 3")
	s.prints("topic consume u --share-group workers -n 1", "7\n")
}
