package main

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/grammar"
)

var rewrite = flag.Bool("rewrite", false, "rewrite the reference of the commands")

const (
	referenceFile  = "../../docs/reference/commands.md"
	rewriteCommand = "go test ./cmd/klamm -run TestReference -rewrite"
)

func TestReference(t *testing.T) {
	// The page would differ if a help text showed one of these.
	for _, name := range []string{"HOME", "XDG_DATA_HOME", "XDG_CONFIG_HOME", "CLUSTER_ID", cli.ServerVariable, cli.UserVariable} {
		t.Setenv(name, t.TempDir())
	}
	want := commandReference(newRootCommand())
	if *rewrite {
		if err := os.WriteFile(referenceFile, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(referenceFile); err != nil || string(got) != want {
		t.Errorf("docs/reference/commands.md is out of date (%v); run: %s", err, rewriteCommand)
	}
}

// reference builds the page.
type reference struct {
	strings.Builder
	// shared are the flags that name a cluster and log in.
	shared *pflag.FlagSet
}

func commandReference(root *cobra.Command) string {
	var flags cli.ClusterFlags
	connecting := new(cobra.Command)
	flags.RegisterConnection(connecting)
	flags.RegisterControllers(connecting)
	r := &reference{shared: connecting.Flags()}

	r.paragraph("# Commands")
	r.paragraph("<!-- Generated from the commands' help by: " + rewriteCommand + " -->")
	r.paragraph("This page has the help of every command, as `klamm COMMAND --help` prints it. [Conventions of the commands](cli.md) describes what all commands\n" +
		"share, such as names, confirmations, JSON and exit codes. To set up completion in your shell, see `klamm completion --help`.")
	sections := append(slices.Clone(root.Groups()), &cobra.Group{Title: "Other commands"})
	for _, section := range sections {
		fmt.Fprintf(r, "| %s | |\n|---|---|\n", strings.TrimSuffix(section.Title, ":"))
		for _, cmd := range visible(root, section.ID) {
			r.commandRow(cmd)
		}
		r.WriteString("\n")
	}
	r.paragraph("## Cluster flags")
	r.paragraph("These flags name a cluster and log in to it. Only some commands take `--bootstrap-controller`; their sections say so.")
	r.flagTable(r.shared, func(*pflag.Flag) bool { return true })
	for _, section := range sections {
		r.paragraph("## " + strings.TrimSuffix(section.Title, ":"))
		for _, cmd := range visible(root, section.ID) {
			r.command(cmd)
		}
	}
	r.clientProperties()
	return strings.TrimSuffix(r.String(), "\n")
}

// visible returns the subcommands in one group of the help.
func visible(parent *cobra.Command, groupID string) []*cobra.Command {
	return slices.DeleteFunc(slices.Clone(parent.Commands()), func(cmd *cobra.Command) bool { return cmd.Hidden || cmd.GroupID != groupID })
}

func (r *reference) paragraph(text string) { r.WriteString(text + "\n\n") }

func (r *reference) commandRow(cmd *cobra.Command) {
	fmt.Fprintf(r, "| [`%s`](#%s) | %s |\n", cmd.CommandPath(), strings.ReplaceAll(cmd.CommandPath(), " ", "-"), markdown(cmd.Short))
}

func (r *reference) command(cmd *cobra.Command) {
	r.paragraph("### " + cmd.CommandPath())
	if cmd.Long == "" {
		r.paragraph(markdown(cmd.Short) + ".")
	}
	r.description(cmd.Long)
	if cmd.HasSubCommands() {
		r.WriteString("| Command | Purpose |\n|---|---|\n")
		for _, sub := range visible(cmd, "") {
			r.commandRow(sub)
		}
		r.WriteString("\n")
		for _, sub := range visible(cmd, "") {
			r.command(sub)
		}
		return
	}
	r.paragraph("```text\n" + cmd.UseLine() + "\n```")
	r.paragraph("Examples:")
	r.paragraph("```sh\n" + strings.ReplaceAll(strings.TrimPrefix(cmd.Example, "  "), "\n  ", "\n") + "\n```")

	connects := cmd.Flags().Lookup("bootstrap-server") != nil
	r.flagTable(cmd.Flags(), func(f *pflag.Flag) bool {
		shared := r.shared.Lookup(f.Name)
		return !connects || shared == nil || shared.Usage != f.Usage || shared.DefValue != f.DefValue
	})
	if cmd.Flags().Lookup("bootstrap-controller") != nil {
		r.paragraph("The command takes the [cluster flags](#cluster-flags), including `--bootstrap-controller`.")
	} else if connects {
		r.paragraph("The command takes the [cluster flags](#cluster-flags).")
	}
}

// description writes a help text. Its indented lines are aligned in columns, so they become code.
func (r *reference) description(text string) {
	isIndented := func(line string) bool { return strings.HasPrefix(line, " ") }
	for lines := strings.Split(text, "\n"); len(lines) > 0; {
		n := 1
		for lines[0] != "" && n < len(lines) && lines[n] != "" && isIndented(lines[n]) == isIndented(lines[0]) {
			n++
		}
		if block := strings.Join(lines[:n], "\n"); isIndented(block) {
			r.paragraph("```text\n" + block + "\n```")
		} else if block != "" {
			r.paragraph(markdown(block))
		}
		lines = lines[n:]
	}
}

func (r *reference) flagTable(flags *pflag.FlagSet, wanted func(*pflag.Flag) bool) {
	rows := ""
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden || !wanted(f) {
			return
		}
		name := "--" + f.Name
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", " + name
		}
		kind, usage := pflag.UnquoteUsage(f)
		if !slices.Contains([]string{"", "false", "0", "0s", "[]"}, f.DefValue) {
			usage += " (default " + f.DefValue + ")"
		}
		rows += fmt.Sprintf("| `%s` | %s |\n", strings.TrimSpace(name+" "+kind), markdown(usage))
	})
	if rows != "" {
		r.WriteString("| Flag | Meaning |\n|---|---|\n" + rows + "\n")
	}
}

// helpMarkup matches flags, variables, paths into the manual, and characters that mean something in Markdown.
var helpMarkup = regexp.MustCompile(`\B--[a-z][a-z-]*|\$[A-Z_]+|docs/[\w/-]+\.md(#[\w-]+)?|[*<\[\\|~` + "`" + `]|\b_+`)

// markdown converts plain text.
func markdown(text string) string {
	return helpMarkup.ReplaceAllStringFunc(text, func(match string) string {
		if page, ok := strings.CutPrefix(match, "docs/"); ok {
			return "[" + match + "](../" + page + ")"
		}
		if match[0] == '-' || match[0] == '$' {
			return "`" + match + "`"
		}
		return `\` + strings.Join(strings.Split(match, ""), `\`)
	})
}

// ofListeners matches the security keys of brokers that a client accepts, but has no use for.
var ofListeners = regexp.MustCompile(`inter\.broker|controller|^sasl\.(server|enabled)\.|\.rules$|^ssl\.(allow|client)\.|` +
	`^sasl\.oauthbearer\.(allow|clock|expected|jwks|jwt\.validator|sub)\.`)

func (r *reference) clientProperties() {
	var tls, sasl []string
	for _, key := range config.BrokerKeys() {
		switch {
		case !config.IsClientKey(key.Name) || key.Support.Status != config.Honoured || ofListeners.MatchString(key.Name):
		case strings.HasPrefix(key.Name, "ssl."):
			tls = append(tls, key.Name)
		case strings.HasPrefix(key.Name, "sasl."):
			sasl = append(sasl, key.Name)
		}
	}
	r.paragraph("## Client properties")
	r.paragraph("A profile and the file of `--command-config` can have these keys. [Configuration](configs.md) describes Java's keys for TLS and SASL,\n" +
		"which are the same as a broker's.")
	r.WriteString("| For | Keys |\n|---|---|\n")
	row := func(purpose string, keys ...string) {
		fmt.Fprintf(r, "| %s | `%s` |\n", purpose, strings.Join(keys, "`, `"))
	}
	row("The connection", strings.Fields(grammar.ClientKeys)...)
	row("TLS, as in Java", tls...)
	row("SASL, as in Java", sasl...)
	row("TLS and SASL, as in librdkafka and kcat", strings.Fields(grammar.LibrdkafkaKeys)...)
	row("A schema registry", append(strings.Fields(grammar.RegistryKeys), config.RegistryPrefix+"ssl.*")...)
	row("Values from files and variables", "config.providers", "config.providers.*")
	r.WriteString("\n")
	r.paragraph("A connection with TLS refuses the keys of librdkafka that need OpenSSL:\n`" + strings.Join(strings.Fields(grammar.OpenSSLKeys), "`, `") + "`.")
}
