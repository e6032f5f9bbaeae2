package offline

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

func (n node) describe() *Info {
	n.t.Helper()
	defer n.watch()()
	info, err := Describe(n.Config, Invocation{})
	must(n.t, err)
	return info
}

func TestDescribeListsDirectoriesFeaturesAndUnsupportedUses(t *testing.T) {
	n := newNode(t, dynamic+" log.dirs=ROOT/a,ROOT/b").format(FormatOptions{Standalone: true})
	n.writeLog(1, &record.AccessControlEntry{ACLID: protocol.UUID{1}, ResourceType: 2, ResourceName: "orders", PatternType: 3, Principal: "User:a", Host: "*", Operation: 3, PermissionType: 3})
	n.write("b/.kafka_cleanshutdown", "")
	info := n.describe()
	want := []Directory{
		{filepath.Join(n.root, "a"), 1, clusterID, n.meta("a").DirectoryID.String(), false},
		{filepath.Join(n.root, "b"), 1, clusterID, n.meta("b").DirectoryID.String(), true},
	}
	if !slices.Equal(info.Directories, want) || len(info.Problems) > 0 {
		t.Errorf("got %+v and the problems %q, want %+v", info.Directories, info.Problems, want)
	}
	if want := []Feature{{feature.MetadataVersion, int16(feature.Latest)}, {feature.KRaftVersion, 1}}; !slices.Equal(info.Features, want) {
		t.Errorf("got the features %v, want %v", info.Features, want)
	}
	if len(info.Unsupported) != 1 || info.Unsupported[0].Feature != "ACLs" {
		t.Errorf("got %+v, want the ACLs, which the node would not enforce", info.Unsupported)
	}
}

func TestDescribeListsWhatKeepsTheNodeFromStarting(t *testing.T) {
	n := newNode(t, brokerOnly).format(FormatOptions{})
	n.with(brokerOnly + " log.dirs=ROOT/other").format(FormatOptions{ClusterID: "other"})
	n.write("copy/meta.properties", n.files()[filepath.Join(n.root, "a/meta.properties")])
	n.write("foreign/data", "")
	for dir, want := range map[string]string{
		"new": "is not formatted: klamm storage format", "foreign": "is not a log directory", "other": "belong to different clusters", "copy": "one is a copy of the other",
	} {
		if problems := n.with(brokerOnly + " log.dirs=ROOT/a,ROOT/" + dir).describe().Problems; len(problems) != 1 || !strings.Contains(problems[0], want) {
			t.Errorf("with the directory %s, got %q, want one problem with %q", dir, problems, want)
		}
	}
	n.writeLog(1, &record.FeatureLevel{Name: feature.Remote, Level: 1})
	wantError(t, errors.New(strings.Join(n.describe().Problems, "\n")), "feature without its store ID")
}
