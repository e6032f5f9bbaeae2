package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klamm/klamm/admin"
)

func TestMistakesInMirrorCommandsGetTheNextStep(t *testing.T) {
	for line, want := range map[string]string{
		"mirror create old":                "needs --topics",
		"mirror create old --topics *":     "not a regular expression",
		"mirror create ../old --topics a":  "cannot name a mirror",
		"mirror create old --topics a":     "needs --source-config",
		"mirror alter old":                 "needs --topics or --groups",
		"mirror promote old":               "either topics or --all",
		"mirror failover old orders --all": "either topics or --all",
		"mirror status old new":            "takes [NAME]",
	} {
		expectOutput(t, strings.Fields(line), 2, want)
	}
}

func TestSourceTakesNoAddressOrLoginFromTheEnvironment(t *testing.T) {
	t.Setenv(serverVariable, "localhost:1")
	t.Setenv(userVariable, "admin")
	t.Setenv(passwordVariable, "secret")
	file := filepath.Join(t.TempDir(), "old.properties")
	for content, valid := range map[string]bool{"client.id=a": false, "bootstrap.servers=localhost:2": true} {
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		cfg, err := (&sourceFlags{sourceFile: file}).sourceConfig(newMirrorVerifyCommand())
		if (err == nil) != valid || len(cfg.Properties) != 1 {
			t.Errorf("%s: %+v, %v", content, cfg, err)
		}
	}
}

func TestTextFromTheSourceStaysOnItsLine(t *testing.T) {
	const text = "a\n\x1b[2Jb"
	m := &admin.Mirror{SourceClusterID: text, Waiting: text, Problems: []string{text}, Topics: []*admin.MirrorTopic{
		{Name: "orders", State: "mirroring", CaughtUp: true, Lag: -1, BehindMs: -1, Problems: []string{text, text}},
	}}
	var out strings.Builder
	if err := printMirror(&out, m); err != nil || strings.Contains(out.String(), "a\n") || strings.Contains(out.String(), "\x1b") || !strings.Contains(out.String(), "mirroring  ?    ?") {
		t.Errorf("%v:\n%s", err, &out)
	}
}
