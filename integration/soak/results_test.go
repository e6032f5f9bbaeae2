package main

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/internal/check"
)

const exampleRow = "power\tflaky\t0123abcd\t7\t2000,30s,10m0s\t12\t30\t2\tTestCut/ext4"

func TestResultsSurviveAnEditorOnWindows(t *testing.T) {
	file := filepath.Join(t.TempDir(), "results.tsv")
	check.WriteFile(t, file, "\ufeff"+resultsHeader+"\r\n"+exampleRow+"\r\n\r\n")
	rows, err := readResults(file)
	check.NoError(t, err)
	size := sizes{seed: 7, seeds: 2000, faults: 30 * time.Second, stress: 10 * time.Minute}
	want := row{part: "power", result: flaky, commit: "0123abcd", sizes: size, minutes: 12, run: 30, skipped: 2, note: "TestCut/ext4"}
	check.Equal(t, "the row", rows["power"], want)
}

func TestBadRowsAreRefusedWithTheirLine(t *testing.T) {
	for line, message := range map[string]string{
		"<<<<<<< HEAD": "1 fields, expected 9",
		exampleRow:     "the part power has a second row",
		"a\tgreen\t0123abcd\t7\t2000,30s,10m0s\t12\t30\t2\t-":    `"green" is not a result`,
		"a\tpassed\t--output=x\t7\t2000,30s,10m0s\t12\t30\t2\t-": "is not the commit",
		"a\tpassed\t-\t7\t2000,30s,10m0s\t12\t30\t2\t-":          "is not the commit",
		"a\tpassed\t0123abcd\t7\t2000,30s,10m0s\t-12\t30\t2\t-":  `"-12"`,
	} {
		file := filepath.Join(t.TempDir(), "results.tsv")
		check.WriteFile(t, file, resultsHeader+"\n"+exampleRow+"\n"+line+"\n")
		_, err := readResults(file)
		check.Contains(t, fmt.Sprint(err), "results.tsv:3: ", message)
	}
}

func FuzzRowsKeepTheirMeaning(f *testing.F) {
	f.Add(exampleRow)
	f.Add("sim-1\tnone\t-\t0\t0,0s,0s\t0\t0\t0\t-")
	f.Fuzz(func(t *testing.T, line string) {
		parsed, err := parseRow(line)
		if err != nil {
			return
		}
		again, err := parseRow(parsed.String())
		check.NoError(t, err)
		check.Equal(t, "the row that was read again", again.String(), parsed.String())
	})
}
