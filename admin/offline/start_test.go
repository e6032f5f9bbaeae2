package offline

import (
	"strings"
	"testing"
)

func TestCheckStartNamesTheCommandThatFormatsTheNode(t *testing.T) {
	const command = "klamm storage format --cluster-id "
	for _, c := range []struct {
		settings string
		in       Invocation
		want     string
	}{
		{threeVoters, Invocation{}, command + "<cluster-id> --config server.properties\n"},
		{brokerOnly, Invocation{ClusterID: "it's"}, command + `'it'\''s' --config server.properties` + "\n"},
		{dynamic, Invocation{}, " --config server.properties --standalone\n"},
		{dynamic + ",two:9093", Invocation{}, command + "<cluster-id> --config server.properties --no-initial-controllers\n"},
		{dynamic + ",two:9093", Invocation{}, "klamm cluster quorum replace 1 if it was a voter before"},
		{"klamm.quorum.controllers=1@one:9093", Invocation{}, " --config server.properties\n"},
		{selfFounding, Invocation{}, command + "<cluster-id> --config server.properties\n"},
		{selfFounding, Invocation{}, "If the cluster exists already, add --no-initial-controllers"},
		{oneVoter, Invocation{Overrides: []string{"node.id=1", "ssl.key.password=hunter2"}}, " --override node.id=1 --override ssl.key.password=...\n"},
	} {
		wantError(t, CheckStart(newNode(t, c.settings).Config, c.in), c.want)
	}
	if err := CheckStart(newNode(t, oneVoter).Config, Invocation{}); err == nil || strings.Contains(err.Error(), unknownClusterID) {
		t.Errorf("got %v, want a new cluster ID for the only voter", err)
	}
	grown := newNode(t, oneVoter).format(FormatOptions{}).with(oneVoter + " log.dirs=ROOT/a,ROOT/b")
	wantError(t, CheckStart(grown.Config, Invocation{}), command+clusterID+" --ignore-formatted")
}

func TestCheckStartRefusesDirectoriesThatAreNotTheNodes(t *testing.T) {
	n := newNode(t, threeVoters).format(FormatOptions{})
	must(t, CheckStart(n.Config, Invocation{}))
	n.write("foreign/data", "")
	n.write("broken/meta.properties", "version=7")
	wantError(t, CheckStart(n.with(threeVoters+" node.id=2").Config, Invocation{}), "belongs to node 1")
	wantError(t, CheckStart(n.with(threeVoters+" log.dirs=ROOT/a,ROOT/foreign").Config, Invocation{}), "it has no meta.properties and holds data")
	wantError(t, CheckStart(n.with(threeVoters+" log.dirs=ROOT/broken,ROOT/a").Config, Invocation{}), "broken")
	// A node takes an unreadable data directory offline, and serves the others.
	must(t, CheckStart(n.with(threeVoters+" log.dirs=ROOT/a,ROOT/broken").Config, Invocation{}))
}

func TestOnlyALoneVoterStartsOnAMetadataLogWithoutARaftStore(t *testing.T) {
	n := newNode(t, threeVoters).format(FormatOptions{}).writeLog(1)
	wantError(t, CheckStart(n.Config, Invocation{}), "has a metadata log without raft.db")
	must(t, CheckStart(n.Config, Invocation{Migrating: true}))
	must(t, CheckStart(n.with(oneVoter).Config, Invocation{}))
}
