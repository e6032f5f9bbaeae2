package offline

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/storage/vfs"
)

func TestSkippingEpochsMarksTheVotersAndKeepsTheQuorum(t *testing.T) {
	voter, observer := newSurvivor(t, false, 1, 5, 1), newSurvivor(t, false, 4, 5, 1)
	skip := func(nodes ...node) error {
		var paths []string
		for _, n := range nodes {
			paths = append(paths, filepath.Dir(n.metadataLog()))
		}
		r, err := OpenRecovery(paths, "")
		must(t, err)
		defer r.Close()
		return r.SkipEpochs()
	}
	wantError(t, skip(observer), "none of the directories belongs to a voter")
	must(t, skip(voter, observer))
	for i, n := range []node{voter, observer} {
		if marked, err := sidefile.Recovered.Exists(vfs.OS(), n.metadataLog()); err != nil || marked != (i == 0) {
			t.Errorf("%s is marked: %t, %v", n.metadataLog(), marked, err)
		}
	}
	if after := (survivor{q: voter.quorum()}); !slices.Equal(after.voters(), voterIDs) {
		t.Errorf("the voters are %v, want %v", after.voters(), voterIDs)
	}
}
