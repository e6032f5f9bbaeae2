package lint

import (
	"go/ast"
	"slices"
	"strings"
	"testing"
)

// layers are the packages from the bottom up. A package imports from the
// layers below its own, and from its own tree (the first path element) at the
// same height. So packages of one line never import each other: controller
// and broker meet in the metadata log only.
var layers = [][]string{
	{"internal/base", "internal/wire"},
	{"protocol", "config/properties", "storage/vfs", "docs"},
	{"internal/manual", "internal/logfile", "internal/node/starttopics", "internal/cluster/policy/limits"},
	{"config", "raftlog", "storage", "internal/wire/liveness", "internal/wire/logreport", "internal/wire/incarnationid"},
	{"metadata/feature", "internal/remote", "internal/wire/problem"},
	{"metadata/record", "internal/wire/remotereport"},
	{"metadata"},
	{"metadata/snapshot", "internal/cluster"},
	{"metadata/replay", "metadata/follower", "metadata/inspect", "internal/node/kept", "internal/remote/point"},
	{"auth", "quota", "telemetry", "internal/changes", "internal/node/ownname"},
	{"internal/security", "internal/unsupported"},
	{"internal/request"},
	{"api"},
	{"broker", "controller", "admin"},
	{"internal/node"},
	{"broker/role"},
	{"cmd"},
	{"integration"},
}

// layerOf finds the longest entry that is the package or a parent of it.
func layerOf(pkg string) (layer int, entry string) {
	layer = -1
	for i, names := range layers {
		for _, name := range names {
			if (pkg == name || strings.HasPrefix(pkg, name+"/")) && len(name) > len(entry) {
				layer, entry = i, name
			}
		}
	}
	return layer, entry
}

// commandFamily returns the family of klamm's commands that a package belongs to, such as topiccmd, or "".
func commandFamily(pkg string) string {
	below, ok := strings.CutPrefix(pkg, "cmd/klamm/internal/")
	name, _, _ := strings.Cut(below, "/")
	if !ok || name == "cli" || name == "plans" { // all families share these
		return ""
	}
	return name
}

// why says what is wrong with an import, or "".
func why(from, to string) string {
	fromLayer, _ := layerOf(from)
	toLayer, _ := layerOf(to)
	top := func(pkg string) string { return strings.Split(pkg, "/")[0] }
	switch {
	case fromLayer < 0:
		return "belongs to no layer: add it to the list in this test and to docs/internals/architecture.md"
	case toLayer < 0:
		return "imports " + to + ", which belongs to no layer"
	case toLayer > fromLayer:
		return "imports " + to + ", which lies above it"
	case toLayer == fromLayer && top(from) != top(to):
		return "imports " + to + ", which lies beside it"
	case commandFamily(to) != "" && commandFamily(to) != commandFamily(from) && from != "cmd/klamm":
		return "imports " + to + ", a family of commands that only main may import: move the shared code to cli"
	}
	return ""
}

// TestImportsPointDown checks the import rule of docs/internals/architecture.md, and that
// only raftlog and the store that the simulation gives it know hashicorp/raft.
func TestImportsPointDown(t *testing.T) {
	enterModuleRoot(t)
	for _, f := range sources(t) {
		if f.pkg == "." {
			continue
		}
		for _, p := range f.imports() {
			if ours, ok := strings.CutPrefix(p, module); ok {
				if problem := why(f.pkg, ours); problem != "" {
					t.Errorf("%s: %s %s", f.name, f.pkg, problem)
				}
			}
			if strings.HasPrefix(p, "github.com/hashicorp/raft") && f.pkg != "raftlog" && f.pkg != "integration/internal/raftstore" {
				t.Errorf("%s: imports %s, which only raftlog may", f.name, p)
			}
		}
	}
}

// TestDecideIsPure checks that a decision can depend on nothing but its
// arguments: no clock, no chance, no lock, no I/O.
func TestDecideIsPure(t *testing.T) {
	enterModuleRoot(t)
	forbidden := []string{"context", "sync", "os", "net", "log", "io", "syscall", "math/rand", "crypto/rand", "github.com/rs/zerolog"}
	calls := map[string][]string{
		"time":     {"Now", "Since", "Until", "After", "AfterFunc", "Tick", "NewTimer", "NewTicker", "Sleep"},
		"protocol": {"NewUUID"}, // draws at random: fresh ids come with the arguments
	}
	found := false
	for _, f := range sources(t) {
		if f.pkg != "controller/decide" {
			continue
		}
		found = true
		for _, p := range f.imports() {
			for _, bad := range forbidden {
				if p == bad || strings.HasPrefix(p, bad+"/") {
					t.Errorf("%s: imports %s", f.name, p)
				}
			}
		}
		ast.Inspect(f.syntax, func(n ast.Node) bool {
			selector, ok := n.(*ast.SelectorExpr)
			if !ok {
				return true
			}
			if pkg, ok := selector.X.(*ast.Ident); ok && slices.Contains(calls[pkg.Name], selector.Sel.Name) {
				t.Errorf("%s: uses %s.%s", f.positions.Position(selector.Pos()), pkg.Name, selector.Sel.Name)
			}
			return true
		})
	}
	if !found {
		t.Error("controller/decide is not there")
	}
}

// TestLayerRule tries the rule itself.
func TestLayerRule(t *testing.T) {
	for _, test := range []struct {
		from, to string
		fine     bool
	}{
		{"cmd/node", "broker", true},
		{"broker/api", "broker/replica", true},
		{"broker/api", "api", true},
		{"controller/api", "protocol/server", true},
		{"metadata", "metadata/record", true},
		{"metadata/snapshot", "raftlog", true},
		{"cmd/klamm", "cmd/klamm/internal/topiccmd", true},
		{"cmd/klamm/internal/topiccmd", "cmd/klamm/internal/cli", true},
		{"cmd/klamm/internal/topiccmd", "cmd/klamm/internal/groupcmd", false},
		{"cmd/klamm/internal/plans", "cmd/klamm/internal/clustercmd", false},
		{"broker", "controller", false},
		{"controller/decide", "broker/replica", false},
		{"storage", "metadata", false},
		{"raftlog", "storage", false},
		{"config", "storage", false},
		{"storage", "config/properties", true},
		{"config/properties", "protocol", false},
		{"protocol/server", "config", false},
		{"metadata/record", "metadata", false},
		{"api", "broker/api", false},
		{"elsewhere", "protocol", false},
	} {
		if problem := why(test.from, test.to); (problem == "") != test.fine {
			t.Errorf("%s → %s: %q", test.from, test.to, problem)
		}
	}
}
