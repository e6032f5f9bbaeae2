package inspect

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/protocol/batch"
)

func kafkaFile(t testing.TB, name string) []byte {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(kafkaDir, name))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

var allFormats = []Options{{}, {JSON: true}, {Format: CompactFormat}, {Format: SummaryFormat}, {Format: SummaryFormat, JSON: true}}

// Every format fails for a damaged file, and so does loading it.
func TestDamagedFiles(t *testing.T) {
	checkpointName, logName := kafkaFiles[1], kafkaFiles[2]
	checkpoint, log := kafkaFile(t, checkpointName), kafkaFile(t, logName)
	const footerSize, second, last = 75, 174, 11321
	torn, gzipped := log[:len(log)-3], []byte("\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\x00\x10\x00 and so on")
	flipped := func(position int) []byte {
		data := slices.Clone(log)
		data[position] ^= 1
		return data
	}
	for _, c := range []struct {
		name, file string
		data       []byte
		beside     string // an empty file
		want       string // "" if the file is intact
	}{
		{"no footer", checkpointName, checkpoint[:len(checkpoint)-footerSize], "", "the footer is missing"},
		{"renamed without a footer", "copy", checkpoint[:len(checkpoint)-footerSize], "", "the footer is missing"},
		{"renamed", "copy", checkpoint, "", ""},
		{"gzip", checkpointName + ".gz", gzipped, "", "position 0: the file is compressed with gzip"},
		{"gzip as a checkpoint", checkpointName, gzipped, "", "position 0: the file is compressed with gzip"},
		{"gzip as a segment", logName, gzipped, "", "position 0: the file is compressed with gzip"},
		{"text", "notes", []byte("hi\n"), "", "position 0: the file does not start with a record batch"},
		{"empty", "notes", nil, "", "the file is empty"},
		{"new segment", logName, nil, "", ""},
		{"torn", logName, torn, "", ""},
		{"torn in the offset", logName, log[:last+5], "", ""},
		{"torn before another segment", logName, torn, "00000000000000000164.log", "position 11321: batch ends early, so the file is truncated"},
		{"torn copy", "copy.log", torn, "", "the file is truncated"},
		{"appended text", logName, append(slices.Clone(log), "oops"...), "", "the last 4 bytes are not the start of a batch at offset 164"},
		{"length", logName, flipped(second + 9), "", "position 174: the length of the batch is damaged"},
		{"last length", logName, flipped(last + 9), "", "position 11321: the length of the batch is damaged"},
		{"offset", logName, flipped(second + 6), "", "position 174: the log continues at offset 259 instead of 3"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			for name, data := range map[string][]byte{c.file: c.data, c.beside: nil} {
				if name == "" {
					continue
				}
				if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
					t.Fatal(err)
				}
			}
			_, err := Load(filepath.Join(dir, c.file), At{})
			errs := []error{err}
			for _, opts := range allFormats {
				errs = append(errs, Dump(io.Discard, filepath.Join(dir, c.file), opts))
			}
			for i, err := range errs {
				if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
					t.Errorf("reader %d: error %v, want %q", i, err, c.want)
				}
			}
		})
	}
}

// FuzzDump dumps arbitrary bytes. The compact format must be safe for a terminal.
func FuzzDump(f *testing.F) {
	for _, name := range kafkaFiles {
		f.Add(kafkaFile(f, name))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for b, rest, err := batch.Next(data); err == nil; b, rest, err = batch.Next(rest) {
			b.SetCRC()
		}
		c := &Copy{}
		c.add(kafkaFiles[2], [][]byte{data})
		c.parts[0].mayGrow = true
		for _, opts := range allFormats {
			var out strings.Builder
			_ = c.Dump(&out, opts, Filter{})
			if text := strings.ReplaceAll(out.String(), "\n", ""); opts.Format == CompactFormat && termsafe.Line(text) != text {
				t.Errorf("unsafe text: %q", text)
			}
		}
	})
}
