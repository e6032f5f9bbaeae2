package offline

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/klamm/klamm/protocol"
)

const dynamicThree = "controller.quorum.bootstrap.servers=one:9093,two:9093,three:9093"

func (n node) resetMetadata() *MetadataReset {
	n.t.Helper()
	r, err := OpenMetadataReset(n.Config, MetadataResetOptions{})
	must(n.t, err)
	defer r.Close()
	must(n.t, r.Apply())
	must(n.t, CheckStart(n.Config, Invocation{}))
	return r
}

func (n node) metadataDirectoryID() protocol.UUID {
	state, err := InspectDir(n.Dirs.Metadata)
	must(n.t, err)
	return state.Meta.DirectoryID
}

func TestMetadataResetKeepsTheOldLogAndTheReplicas(t *testing.T) {
	for _, settings := range []string{dynamicThree, brokerOnly} {
		n := newNode(t, settings)
		n.format(FormatOptions{NoInitialControllers: n.Node.IsController})
		n.write(firstSegment, "corrupt")
		n.write("a/orders-0/00000000000000000000.log", "records")
		oldID := n.metadataDirectoryID()

		r := n.resetMetadata()
		files := n.files()
		if _, stays := files[filepath.Join(n.root, firstSegment)]; stays || files[filepath.Join(r.KeptCopy, filepath.Base(firstSegment))] != "corrupt" {
			t.Errorf("%s: the old log has not moved to %s", settings, r.KeptCopy)
		}
		if files[filepath.Join(n.root, "a/orders-0/00000000000000000000.log")] != "records" {
			t.Errorf("%s: the replica has changed", settings)
		}
		if isNew := n.metadataDirectoryID() != oldID; isNew != n.Node.IsController {
			t.Errorf("%s: the directory's ID is new: %t", settings, isNew)
		}
	}
}

func TestMetadataResetFormatsANewMetadataDisk(t *testing.T) {
	n := newNode(t, dynamicThree+" metadata.log.dir=ROOT/metadata").format(FormatOptions{NoInitialControllers: true})
	must(t, os.RemoveAll(n.Dirs.Metadata))
	if r := n.resetMetadata(); !r.Formats || r.ClusterID != clusterID || r.KeptCopy != "" {
		t.Errorf("got %+v", r)
	}
}

func TestMetadataResetRefusesANodeThatCouldNotRejoin(t *testing.T) {
	for want, n := range map[string]node{
		"is the only voter":                      newNode(t, oneVoter).format(FormatOptions{}).writeLog(1),
		"a static quorum cannot replace a voter": newNode(t, threeVoters).format(FormatOptions{}).writeLog(1),
		"no directory of the node is formatted":  newNode(t, dynamicThree),
		"belongs to node 1":                      newNode(t, threeVoters).format(FormatOptions{}).with(brokerOnly),
	} {
		_, err := OpenMetadataReset(n.Config, MetadataResetOptions{})
		wantError(t, err, want)
	}
}

func TestMetadataResetDoesNotFormatAnUnmountedDiskWithReplicas(t *testing.T) {
	n := newNode(t, dynamicThree+" log.dirs=ROOT/a,ROOT/b").format(FormatOptions{NoInitialControllers: true})
	must(t, os.RemoveAll(n.Dirs.Metadata))
	_, err := OpenMetadataReset(n.Config, MetadataResetOptions{})
	wantError(t, err, "--new-disk")
	r, err := OpenMetadataReset(n.Config, MetadataResetOptions{NewDisk: true})
	must(t, err)
	defer r.Close()
	must(t, r.Apply())
	must(t, CheckStart(n.Config, Invocation{}))
}

func TestRecoveryCountsAResetVoterAsMissingAndNamesItsCopy(t *testing.T) {
	stale, reset := newSurvivor(t, true, 3, 5, 1), newSurvivor(t, true, 1, 5, 4).withRaftStore().with(dynamicThree)
	keptCopy := reset.resetMetadata().KeptCopy
	_, err := recoverFrom("", reset)
	wantError(t, err, "only kept copies have metadata")
	p, err := recoverFrom("", stale, reset)
	must(t, err)
	if !slices.Equal(p.Missing, []protocol.NodeID{1, 2}) || !slices.Equal(p.LaterCopies, []string{keptCopy}) {
		t.Errorf("got the missing voters %v and the later copies %v", p.Missing, p.LaterCopies)
	}
}
