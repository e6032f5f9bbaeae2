package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// scriptedJVM returns a launcher that prints its arguments and writes the rows of the next attempt.
// A row is STATUS [METHOD [VARIANT [NOTE]]], and rows are separated by commas. The status "killed"
// makes the launcher fail.
func scriptedJVM(out *strings.Builder, attempts []string) launcher {
	return func(_ context.Context, dir string, selectors []string, lanes int) error {
		fmt.Fprintf(out, "launch %s in %d lanes\n", selectors, lanes)
		if len(attempts) == 0 {
			return errors.New("the JVM does not start")
		}
		var file []byte
		var exit error
		for row := range strings.SplitSeq(attempts[0], ", ") {
			if row == "killed" {
				exit = errors.New(row)
				break
			}
			columns := []string{"", "", "1", ""}
			copy(columns, strings.Fields(row))
			file = fmt.Appendf(file, "%s\t%s\t%s\t0\t%s\n", columns[0], columns[1], columns[2], columns[3])
		}
		attempts = attempts[1:]
		return errors.Join(exit, os.WriteFile(filepath.Join(dir, "results.tsv"), file, 0o644))
	}
}

func TestReport(t *testing.T) {
	// All runs share this directory, so each also shows that earlier results do not count.
	parent := t.TempDir()
	datadriven.RunTest(t, "testdata/report.txt", func(t *testing.T, d *datadriven.TestData) string {
		p := part{name: "part", lanes: 8}
		var explanations []explanation
		var attempts []string
		for line := range strings.SplitSeq(d.Input, "\n") {
			switch command, rest, _ := strings.Cut(line, " "); command {
			case "select":
				p.selectors = strings.Fields(rest)
			case "attempt":
				attempts = append(attempts, rest)
			case "explain":
				row, err := parseExplanations(strings.ReplaceAll(rest, " | ", "\t"))
				if err != nil {
					return err.Error()
				}
				explanations = append(explanations, row...)
			default:
				t.Fatalf("unknown command %q", command)
			}
		}
		var out strings.Builder
		r, err := newRun(parent, p, explanations, scriptedJVM(&out, attempts))
		if err != nil {
			t.Fatal(err)
		}
		err = printRun(&out, r.dir, explanations, r.attemptAll(t.Context()), false)
		if err != nil {
			fmt.Fprintln(&out, "error:", err)
		}
		return strings.ReplaceAll(out.String(), r.dir, "DIR")
	})
}

// No run would notice an explanation for a class that no part contains.
func TestEveryExplanationBelongsToAPart(t *testing.T) {
	var classes []method
	for _, p := range parts {
		p, err := readPart(".", p.name)
		if err != nil {
			t.Fatal(err)
		}
		for _, selector := range p.selectors {
			classes = append(classes, method(selector))
		}
	}
	explanations, err := readExplanations("explained.tsv")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range explanations {
		if !slices.ContainsFunc(classes, e.matchesClassOf) {
			t.Errorf("%s matches no class of any part", e.pattern)
		}
	}
}
