package coverage

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"text/tabwriter"

	"golang.org/x/tools/cover"
)

const module = "github.com/klamm/klamm/"

// component is a row of the report.
type component struct {
	name string
	// packages are relative to the module's root. One that ends in /... includes the packages below it.
	packages []string
}

var components = []component{
	{"raftlog", []string{"raftlog"}},
	{"protocol/server", []string{"protocol/server"}},
	{"protocol/client", []string{"protocol/client"}},
	{"storage", []string{"storage"}},
	{"broker/replica", []string{"broker/replica"}},
	{"internal/logfile", []string{"internal/logfile/..."}},
	{"controller", []string{"controller/..."}},
	{"groups", []string{"broker/coordinator/...", "broker/internal/group/..."}},
	{"transactions", []string{"broker/internal/txn/..."}},
	{"share-groups", []string{"broker/internal/share/..."}},
}

// coveredPackages returns the value of go test's flag -coverpkg.
func coveredPackages(components []component) string {
	var patterns []string
	for _, c := range components {
		for _, pattern := range c.packages {
			patterns = append(patterns, module+pattern)
		}
	}
	return strings.Join(patterns, ",")
}

// hasFile reports whether a file, relative to the module's root, belongs to the component.
func (c component) hasFile(file string) bool {
	return slices.ContainsFunc(c.packages, func(pattern string) bool {
		if tree, isTree := strings.CutSuffix(pattern, "..."); isTree {
			return strings.HasPrefix(file, tree)
		}
		return path.Dir(file) == pattern
	})
}

// share is how many of a number of statements or branches were executed.
type share struct{ executed, total int }

func (s *share) add(count int, wasExecuted bool) {
	s.total += count
	if wasExecuted {
		s.executed += count
	}
}

func (s share) String() string {
	if s.total == 0 {
		return "none in the profile"
	}
	return fmt.Sprintf("%d of %d (%d%%)", s.executed, s.total, 100*s.executed/s.total)
}

// row is the coverage of a component.
type row struct {
	name                 string
	statements, branches share
	missed               []errorBranch
}

// measure returns the coverage of a component. sources is the module from which the profiles were made.
func (c component) measure(profiles []*cover.Profile, sources fs.FS) (row, error) {
	r := row{name: c.name}
	for _, profile := range profiles {
		file := strings.TrimPrefix(profile.FileName, module)
		if !c.hasFile(file) {
			continue
		}
		for _, block := range profile.Blocks {
			r.statements.add(block.NumStmt, block.Count > 0)
		}
		source, err := fs.ReadFile(sources, file)
		if err != nil {
			return row{}, fmt.Errorf("read a source file of the profile: %w", err)
		}
		branches, err := errorBranches(file, source)
		if err != nil {
			return row{}, err
		}
		for _, branch := range branches {
			wasExecuted := branch.wasExecuted(profile.Blocks)
			r.branches.add(1, wasExecuted)
			if !wasExecuted {
				r.missed = append(r.missed, branch)
			}
		}
	}
	return r, nil
}

// formatTable returns the rows as aligned text.
func formatTable(rows []row) string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "component\tstatements\terror branches")
	for _, r := range rows {
		fmt.Fprintf(table, "%s\t%s\t%s\n", r.name, r.statements, r.branches)
	}
	_ = table.Flush() // A strings.Builder does not fail.
	return text.String()
}

// formatMissed returns a line for each error branch that was not executed.
func (r row) formatMissed() string {
	var text strings.Builder
	for _, branch := range r.missed {
		fmt.Fprintf(&text, "%s:%d: %s\n", branch.file, branch.begin.line, branch.function)
	}
	return text.String()
}
