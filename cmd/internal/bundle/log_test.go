package bundle

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestEndOfLongLogDoesNotStartInSegment(t *testing.T) {
	path, text := filepath.Join(t.TempDir(), "all.log"), strings.Repeat("started\n", sniffBytes)
	if err := os.WriteFile(path, []byte(text+"\x00"+strings.Repeat("x", maxPartBytes)+"\na record\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if file, data := Log(1, path).run(t.Context(), time.Hour); string(data) != text || !strings.Contains(file.Error, "zero byte") || file.Note != "" {
		t.Errorf("got %+v with %.50q; want %d bytes and an error", file, data, len(text))
	}
}

func TestSegmentAfterTextIsLeftOut(t *testing.T) {
	path, text := filepath.Join(t.TempDir(), "all.log"), strings.Repeat("started\n", sniffBytes)
	if err := os.WriteFile(path, []byte(text+"\x00\x00\na record\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if file, data := Log(1, path).run(t.Context(), time.Minute); string(data) != text || !strings.Contains(file.Error, "zero byte") {
		t.Errorf("got %+v; want %d bytes and an error", file, len(text))
	}
}
