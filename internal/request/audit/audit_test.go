package audit

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
)

func open(t *testing.T, cfg Config, log zerolog.Logger) *Log {
	t.Helper()
	l, err := Open(cfg, log)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

// lines returns the lines of a file, which must be private and hold only JSON.
func lines(t *testing.T, path string) []string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if info, _ := os.Stat(path); info.Mode().Perm() != 0o600 {
		t.Errorf("%s has mode %v", path, info.Mode())
	}
	all := strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")
	for _, line := range all {
		if !json.Valid([]byte(line)) {
			t.Fatalf("not JSON: %q", line)
		}
	}
	return all
}

func TestRotationBoundsTheFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit")
	l := open(t, Config{Path: path, MaxBytes: 4096, Files: 2}, zerolog.Nop())
	for range 100 {
		l.Denial(Denial{Resource: strings.Repeat("\xff\nx", 20_000)})
	}
	l.Denial(Denial{Resource: "last"})
	files, _ := filepath.Glob(path + "*")
	if len(files) != 3 {
		t.Fatalf("files: %v", files)
	}
	for _, file := range files {
		if size := len(strings.Join(lines(t, file), "\n")); size >= 4096 {
			t.Errorf("%s has %d bytes", file, size)
		}
	}
	if newest := lines(t, path); !strings.Contains(newest[len(newest)-1], `"last"`) {
		t.Error("the last event is not in the newest file")
	}
}

func TestFollowsItsPathAndSurvivesFailures(t *testing.T) {
	var log bytes.Buffer
	dir := filepath.Join(t.TempDir(), "logs")
	path := filepath.Join(dir, "audit")
	if _, err := Open(Config{Path: path}, zerolog.Nop()); err == nil || !strings.Contains(err.Error(), "klamm.audit.log") {
		t.Fatalf("without the directory: %v", err)
	}
	os.Mkdir(dir, 0o700)
	l := open(t, Config{Path: path, MaxBytes: 1 << 20, Files: 1}, zerolog.New(&log))
	l.Denial(Denial{})
	os.Rename(dir, dir+".old")
	l.Denial(Denial{})
	if l.Lost() != 1 || !strings.Contains(log.String(), "cannot write to the audit log") {
		t.Errorf("%d lost; log: %s", l.Lost(), &log)
	}
	os.Mkdir(dir, 0o700)
	l.Denial(Denial{})
	if old, current := lines(t, filepath.Join(dir+".old", "audit")), lines(t, path); len(old) != 1 || len(current) != 1 {
		t.Errorf("old: %v, new: %v", old, current)
	}
}

func TestFloodOfDenialsIsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "audit")
		l := open(t, Config{Path: path, MaxBytes: 1 << 30, Files: 1}, zerolog.Nop())
		for range eventBurst + 7 {
			l.Denial(Denial{})
		}
		time.Sleep(time.Second)
		l.Denial(Denial{})
		if all := lines(t, path); len(all) != eventBurst+1 || !strings.Contains(all[eventBurst], `"suppressed":7`) || l.Lost() != 7 {
			t.Errorf("%d lines, %d lost, the last is %s", len(all), l.Lost(), all[len(all)-1])
		}
	})
}
