//go:build integration

package quorum

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

func TestDumpDigestAndSaveOverTheNetwork(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, "metadata.log.max.record.bytes.between.snapshots=1000")
	w := n.World()
	broker, controller, directory := []string{"-b", n.Address}, []string{"--bootstrap-controller", n.Controller}, []string{n.Data()}
	var at string
	run := func(command string, source ...string) string {
		return harness.MustRun(t, slices.Concat(strings.Fields("metadata "+strings.ReplaceAll(command, "AT", at)), source)...)
	}
	awaitState := func(path string) {
		w.Await(path, func() bool {
			_, _, ok := harness.Run(t, "metadata", "show", "-b", n.Address, path)
			return ok
		})
		at = strconv.Itoa(offsetOf(w, broker...))
	}
	createTopic(w, "orders", 20, 1)
	awaitState("orders-19")
	if got, want := run("digest --at AT", broker...), run("digest --at AT", directory...); got != want {
		t.Errorf("without secrets in the cluster, the broker gives %s, and its directory %s", got, want)
	}

	harness.Ask[*kmsg.AlterUserSCRAMCredentialsResponse](w, &kmsg.AlterUserSCRAMCredentialsRequest{
		Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{{Name: "alice", Mechanism: 1, Iterations: 4096, Salt: []byte("salt"), SaltedPassword: make([]byte, 32)}},
	})
	awaitState("users/alice")
	w.Await("a snapshot", func() bool { return len(checkpoints(t, n)) > 1 })
	if _, stderr, ok := harness.Run(t, "metadata", "digest", "-b", n.Address); ok || !strings.Contains(stderr, "--without-secrets") {
		t.Errorf("the digest of a broker that withholds a secret: success %t, %s", ok, stderr)
	}
	records := func(source ...string) string {
		_, rest, _ := strings.Cut(run("dump --compact --from 1 --to AT", source...), "\n")
		return rest
	}
	for _, source := range [][]string{broker, controller} {
		if got, want := records(source...), records(directory...); got != want {
			t.Errorf("dump with %v:\n%s\nwith the directory:\n%s", source, got, want)
		}
		check.Contains(t, run("dump --summary", source...), "snapshot 0", "log 0", "partition ")
	}
	check.Contains(t, records(broker...), " partition orders-19 leader=1 ", "# CreateTopics by User:ANONYMOUS")

	type result struct {
		File                            string
		SecretsIncluded, SecretsOmitted int
	}
	save := func(source ...string) result {
		return clustertest.Decode[result](t, slices.Concat([]string{"metadata", "save", "--json", "--at", at, "-o", t.TempDir()}, source)...)
	}
	whole, redacted := save(controller...), save(broker...)
	if whole.SecretsIncluded != 1 || whole.SecretsOmitted != 0 || redacted.SecretsIncluded != 0 || redacted.SecretsOmitted != 1 {
		t.Errorf("from the controller %+v, from the broker %+v", whole, redacted)
	}
	for command, sources := range map[string][][]string{
		"digest --at AT":                   {controller, {whole.File}},
		"digest --at AT --without-secrets": {broker, controller, {whole.File}, {redacted.File}},
	} {
		for _, source := range sources {
			if got, want := run(command, source...), run(command, directory...); got != want {
				t.Errorf("%s %v: %s, want %s", command, source, got, want)
			}
		}
	}
	_, stderr, _ := harness.Run(t, "metadata", "digest", redacted.File)
	check.Contains(t, stderr, "differs from the nodes'")
}
