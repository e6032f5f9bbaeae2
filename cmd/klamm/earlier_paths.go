package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
)

// earlierPaths maps the released paths that the help no longer shows to the present ones. Both paths of a row
// end in the same name. A released name is permanent, so never remove a row.
var earlierPaths = []struct{ earlier, present string }{
	{"balancer", "cluster balancer"},
	{"can-stop", "cluster can-stop"},
	{"debug bundle", "cluster bundle"},
	{"disk", "broker disk"},
	{"feature", "cluster feature"},
	{"fsck", "storage fsck"},
	{"log", "storage log"},
	{"migrate", "storage migrate"},
	{"quorum", "cluster quorum"},
	{"reassign", "partition reassign"},
	{"remote release", "backup release"},
	{"remote status", "backup status"},
	{"remote verify", "backup verify"},
	{"replicas verify", "partition verify"},
	{"restore", "backup restore"},
	{"token", "user token"},
}

// addEarlierPaths adds a hidden alias for each row of earlierPaths. cobra's own aliases cannot have another parent.
func addEarlierPaths(root *cobra.Command) {
	for _, path := range earlierPaths {
		present, _, _ := root.Find(strings.Fields(path.present)) // a test checks the table
		alias, parent := copyCommand(present), root
		if group, _, isNested := strings.Cut(path.earlier, " "); isNested {
			parent = hiddenGroup(root, group)
		} else {
			alias.Hidden = true
		}
		parent.AddCommand(alias)
	}
}

// copyCommand copies a command and its subcommands, without the parent. The copy shares the flags and their
// variables with the original, which is safe because a process runs only one command.
func copyCommand(original *cobra.Command) *cobra.Command {
	cmd := *original
	cmd.ResetCommands()
	for _, child := range original.Commands() {
		cmd.AddCommand(copyCommand(child))
	}
	return &cmd
}

// hiddenGroup returns the top-level group with the given name, and adds it if necessary.
func hiddenGroup(root *cobra.Command, name string) *cobra.Command {
	if i := slices.IndexFunc(root.Commands(), func(c *cobra.Command) bool { return c.Name() == name }); i >= 0 {
		return root.Commands()[i]
	}
	group := cli.Group(name, "These commands have other names now; see docs/reference/commands.md#earlier-names")
	group.Hidden = true
	root.AddCommand(group)
	return group
}

// commandName returns the words after klamm in a command's present path, or klamm for the root.
func commandName(cmd *cobra.Command) string {
	name := strings.TrimPrefix(cmd.CommandPath(), "klamm ")
	for _, path := range earlierPaths {
		if name == path.earlier || strings.HasPrefix(name, path.earlier+" ") {
			return path.present + name[len(path.earlier):]
		}
	}
	return name
}
