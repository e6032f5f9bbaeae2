package main

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klamm/klamm/storage"
)

func TestFsck(t *testing.T) {
	const kafka, hostile = "../../storage/testdata/kafka/", "a\x1b[2J\u009b\u202e\nb"
	dir := t.TempDir()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	expect := func(want int, text string, args ...string) string {
		t.Helper()
		code, stdout, stderr := klamm(append([]string{"fsck"}, args...)...)
		if out := stdout + stderr; code != want || !strings.Contains(out, text) || strings.ContainsAny(out, "\x1b\u009b\u202e\r") {
			t.Fatalf("%q: exit code %d, want %d and %q in %q", args, code, want, text, out)
		}
		return stdout
	}
	expect(2, "one directory")
	expect(2, "not a log directory", dir)
	expect(2, "not a log directory", filepath.Join(dir, hostile))
	for _, healthy := range []string{"clean", "killed/golden-0", "compacted/t-0"} {
		expect(0, "damaged: 0, repairable: 0, repaired: 0, notes: 0", kafka+healthy)
	}

	must(os.CopyFS(dir, os.DirFS(kafka+"clean")))
	expect(1, "meta.properties is missing", "--metadata-dir", t.TempDir(), dir)
	segment := filepath.Join(dir, "golden-0", "00000000000000000018")
	must(os.Remove(segment + ".txnindex"))
	expect(3, "repairable: "+segment+".txnindex", dir)
	expect(0, "repaired: 1", "--repair", filepath.Dir(segment))
	expect(0, `"findings": []`, "--json", dir)

	must(os.Truncate(segment+".log", 1850))
	expect(4, segment+".log, byte ", "--repair", dir)
	must(os.Mkdir(filepath.Join(dir, hostile), 0o755))
	expect(4, `a\u001b[2J\u009b\u202e\u000ab`, dir)
	var report storage.CheckReport
	must(json.Unmarshal([]byte(expect(4, "", "--json", dir)), &report))
	if f := report.Findings[0]; filepath.Base(f.Path) != hostile || f.AtStart != "fails" {
		t.Errorf("first finding: %+v", f)
	}
}

func TestFsckOfSeveralDirectories(t *testing.T) {
	const healthy = "../../storage/testdata/kafka/clean"
	dir := t.TempDir()
	expectOutput(t, []string{"fsck", dir, healthy}, 2, "only 1 of 2 directories", "damaged: 0")
	if err := errors.Join(os.CopyFS(dir, os.DirFS(healthy)), os.Remove(filepath.Join(dir, "golden-0", "00000000000000000018.txnindex"))); err != nil {
		t.Fatal(err)
	}
	expectOutput(t, []string{"fsck", dir, healthy}, 3, "repairable: 1")

	file := serverProperties(t, t.TempDir()+","+t.TempDir())
	expectOutput(t, []string{"storage", "format", "-t", "cluster-1", "-c", file}, 0)
	expectOutput(t, []string{"fsck", "-c", file}, 0, "damaged: 0")
}
