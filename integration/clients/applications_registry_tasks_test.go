//go:build integration

package clients

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// taskCommands returns the first block of commands under a heading of the everyday tasks.
func taskCommands(t *testing.T, heading string) string {
	t.Helper()
	_, section, _ := strings.Cut(string(check.ReadFile(t, "../../docs/operate/tasks.md")), "## "+heading+"\n")
	return check.Blocks(section, "sh")[0]
}

func TestSchemaRegistryUserFindsErasesAndCorrectsRecords(t *testing.T) {
	harness.Soak(t)
	w, port, application := startWithSerializers(t, "shop.py")
	dir := t.TempDir()
	profile, proto := filepath.Join(dir, "client.properties"), filepath.Join(dir, "wait.proto")
	check.WriteFile(t, profile, "schema.registry.url="+registryURL(port)+"\n")
	check.WriteFile(t, proto, `syntax = "proto3"; message Wait { int64 seconds = 1; }`)
	check.NoError(t, os.Symlink(harness.Binary(t), filepath.Join(dir, "klamm")))
	run := func(profile, commands string) (output string, succeeded bool) {
		cmd := check.Command(t, "bash", "-c", commands)
		cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "KLAMM_BOOTSTRAP_SERVER="+clustertest.Servers(w), "KLAMM_COMMAND_CONFIG="+profile)
		text, err := cmd.CombinedOutput()
		return string(text), err == nil
	}
	expect := func(profile, commands string, wantSuccess bool, texts ...string) {
		t.Helper()
		output, succeeded := run(profile, commands)
		if succeeded != wantSuccess {
			t.Fatalf("%s: succeeded is %t, want %t:\n%s", commands, succeeded, wantSuccess, output)
		}
		check.ContainsWords(t, output, texts...)
	}
	const noProfile = ""
	expect(profile, "klamm topic create customers -p 6 --config cleanup.policy=compact --config max.compaction.lag.ms=1s && klamm topic create waits blank -p 1", true)
	application("write")

	const search = `klamm topic consume customers -e --filter PAID --where 'value.at == 2026-01-31' --filter key=c8 --format 'found %K bytes'`
	expect(profile, search, true, "found 8 bytes")
	expect(noProfile, search, false, "the search is incomplete", "--schema-registry")

	erase, verify := taskCommands(t, "Erase a key"), taskCommands(t, "Check that a key is erased")
	expect(profile, verify, false)
	expect(profile, strings.Replace(verify, "c7", "misspelt", 1), false)
	expect(profile, `echo empty= | klamm topic produce blank -K =`, true)
	expect(profile, strings.NewReplacer("c7", "empty", "customers", "blank").Replace(verify), false)
	expect(profile, `echo word=null | klamm topic produce blank -K =`, true)
	expect(profile, strings.NewReplacer("c7", "word", "customers", "blank").Replace(verify), false)
	expect(noProfile, erase, false, "no key was erased")
	expect(noProfile, verify, false)
	expect(profile, erase, true, "produced 1 record(s)")
	w.Await("the compaction", func() bool {
		_, isErased := run(profile, verify)
		return isErased
	})

	expect(profile, `klamm topic consume customers -e -d --json --filter key=c8 | sed s/PAID/NEW/ |
		klamm topic produce customers --input json --encode --key-schema none --reset-timestamps`, true)
	w.Await("the replacement of the corrected record", func() bool {
		output, _ := run(profile, "klamm topic consume customers -e -d --filter key=c8")
		return !strings.Contains(output, "PAID")
	})
	expect(profile, `echo '{"seconds":30}' | klamm topic produce waits --proto-file `+proto, true)
	expect(noProfile, "klamm topic consume waits -e --proto-file "+proto, true, `{"seconds":"90"} {"seconds":"30"}`)
	records := application("read")
	check.Contains(t, records, "c7 None", "c8 {'status': 'NEW'", "wait 90\nwait 30")
	check.Equal(t, "the records of the erased key", strings.Count(records, "c7"), 1)
	expect(profile, `echo 'c9={}' | klamm topic produce customers -K =`, true, "the subject customers-key", "the subject customers-value")
}
