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
type reference struct{ strings.Builder }

func commandReference(root *cobra.Command) string {
	var flags cli.ClusterFlags
	connecting := new(cobra.Command)
	flags.Register(connecting)
	flags.RegisterControllers(connecting)
	r := new(reference)

	r.paragraph("# Commands")
	r.paragraph("<!-- Generated from the commands' help by: " + rewriteCommand + " -->")
	r.paragraph("`klamm COMMAND --help` has each command's arguments, flags and examples. [Conventions of the commands](cli.md) describes\n" +
		"names, confirmations, JSON and exit codes. To set up completion in your shell, see `klamm completion --help`.")
	for _, section := range append(slices.Clone(root.Groups()), &cobra.Group{Title: "Other commands"}) {
		r.paragraph("## " + strings.TrimSuffix(section.Title, ":"))
		r.commands(root, section.ID)
		r.WriteString("\n")
	}
	r.paragraph("## Cluster flags")
	r.paragraph("The commands that connect to a cluster share these flags. Only some take `--bootstrap-controller`.")
	r.flagTable(connecting.Flags())
	r.clientProperties()
	r.earlierNames()
	return strings.TrimSuffix(r.String(), "\n")
}

func (r *reference) paragraph(text string) { r.WriteString(text + "\n\n") }

// commands writes a line for each command in one group of the help.
func (r *reference) commands(parent *cobra.Command, groupID string) {
	for _, cmd := range parent.Commands() {
		switch {
		case cmd.Hidden || cmd.GroupID != groupID:
		case cmd.HasSubCommands():
			r.commands(cmd, "")
		default:
			fmt.Fprintf(r, "- `%s`: %s\n", cmd.CommandPath(), markdown(cmd.Short))
		}
	}
}

func (r *reference) flagTable(flags *pflag.FlagSet) {
	rows := ""
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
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
	r.WriteString("| Flag | Meaning |\n|---|---|\n" + rows + "\n")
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

func (r *reference) earlierNames() {
	r.paragraph("## Earlier names")
	r.paragraph("These names keep working, with the same flags, output and exit codes. The help does not list them.")
	r.WriteString("| Earlier name | Present name |\n|---|---|\n")
	for _, path := range earlierPaths {
		fmt.Fprintf(r, "| `klamm %s` | `klamm %s` |\n", path.earlier, path.present)
	}
	r.WriteString("| `-c` in `topic create` and `topic alter` | `--config` |\n")
	r.paragraph("| `--quiet` in `mirror promote` | `--quiet-period` |")
}
