package main

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
)

func TestMistakesGetTheNextStep(t *testing.T) {
	for line, want := range map[string]string{
		"qourum status":                           `unknown command "qourum" (did you mean cluster quorum?)`,
		"topic lst -b here:1":                     "(did you mean list?); see klamm topic --help",
		"topic create t --partitons 3":            "(did you mean --partitions?)",
		"topic create t -p 0":                     "must be at least 1",
		"topic create t -c a=1 -c a=2":            `"a" is given twice`,
		"topic list -b here":                      "HOST:PORT",
		"topic alter t":                           "needs --partitions, --replication-factor, --config or --unset",
		"topic alter t -r 3 -p 4":                 "a command of its own",
		"topic alter t -r 0":                      "at least 1",
		"topic alter t -p 4 --dry-run":            "only to --replication-factor",
		"topic delete-records t":                  "--before POSITION",
		"topic delete-records t --before soon":    "is not a position",
		"partition move t/0":                      "--to BROKER",
		"partition move t/0 --to 1,x":             "not a valid node ID",
		"partition elect":                         "or --all",
		"partition recover":                       "or --all",
		"partition recover t/0 --all":             "or --all",
		"partition recover t/0,1 --leader 2":      "exactly one partition",
		"partition recover t/x":                   "orders/0 or orders/0,3",
		"reassign cancel t --all":                 "or --all",
		"disk move t/0 --to /a":                   "--broker ID",
		"group delete-offsets g":                  "--topic TOPIC",
		"token renew id --for 0s":                 "at least 1ms",
		"token create --owner=":                   "is empty",
		"topic alter t -c a=1 --unset a":          "takes no value",
		"topic produce t -k a -K :":               "one of --key and --key-separator",
		"topic consume t --from overnight":        "expected start, end, an offset",
		"topic consume t -g g -e":                 "excludes --partitions and --exit-at-end",
		"topic consume t -n 0":                    "at least 1",
		"group reset-offsets g":                   "one of --to and --shift-by",
		"group reset-offsets g --to 1 -t t/x":     "orders/0 or orders/0,3",
		"group reset-offsets g --to 1 -tt -tt/0":  "twice",
		"acl add user:alice read topic:t --deny":  `write "User:alice"`,
		"acl add User:a read topics/t/0":          "would match no topic",
		"acl delete User:a read topic:t --all":    "only a principal",
		"acl delete User:a --all --deny":          "only a principal",
		"quota set users/a --user b x=1":          "exactly one name",
		"quota set users/ x=1":                    "exactly one name",
		"txn abort t-0 --start-offset -1,200":     "got 0 and -1200",
		"log strays --dry-run d":                  "only to --remove",
		"fsck -c f d":                             "either --config or directories",
		"quorum status -c f d":                    "excludes another directory",
		"config set 1 a=1":                        "expected topics/NAME",
		"config set topics/t":                     "takes RESOURCE KEY=VALUE...",
		"acl add alice read topic:t":              "such as User:alice",
		"acl add User:a reed topic:t":             "is not an operation",
		"acl add User:a read topic:shop.*":        "--prefixed",
		"acl add User:a read topic:t --host shop": "never match host names",
		"quota set producer_byte_rate=1":          "needs --user, --client-id, --ip or --default",
		"quota set --user a request_percentage=x": "expected a number",
		"feature upgrade metadata.version=9.9":    "klamm cluster feature list",
		"cluster rebalance --throttle fast":       "such as 500000, 50MB or 1GiB",
	} {
		expectOutput(t, strings.Fields(line), 2, want)
	}
}

func TestVariableNamesTheCluster(t *testing.T) {
	t.Setenv(cli.ServerVariable, "nowhere")
	expectOutput(t, []string{"topic", "list"}, 2, cli.ServerVariable, "HOST:PORT")
	t.Setenv(cli.ServerVariable, "")
	if cfg, err := (&cli.ClusterFlags{Timeout: time.Second}).Config(&cobra.Command{}); err != nil || !slices.Equal(cfg.Servers, []string{"localhost:9092"}) {
		t.Errorf("the default is %v, %v", cfg.Servers, err)
	}
}

// Every command has an example, and those that connect share their flags.
func TestCommandsAreUniform(t *testing.T) {
	var visit func(*cobra.Command)
	visit = func(cmd *cobra.Command) {
		for _, child := range cmd.Commands() {
			visit(child)
		}
		if cmd.HasSubCommands() || cmd.Hidden {
			return
		}
		if !strings.Contains(cmd.Example, "klamm "+commandName(cmd)) {
			t.Errorf("%s has no example", cmd.CommandPath())
		}
		if cmd.Flags().Lookup("bootstrap-server") == nil {
			return
		}
		if cmd.Flags().ShorthandLookup("b") == nil || cmd.Flags().Lookup("command-config") == nil || cmd.Flags().Lookup("json") == nil && cmd.Name() != "console" {
			t.Errorf("%s lacks -b, --command-config or --json", cmd.CommandPath())
		}
	}
	visit(newRootCommand())
}

func TestConfigValuesMayHaveUnits(t *testing.T) {
	for assignment, want := range map[string]string{
		"retention.ms=7d": "604800000", "retention.ms=-1": "-1", "retention.ms=7": "7", "retention.ms=1us": "1us", "segment.bytes=1GiB": "1073741824",
		"retention.bytes=-1": "-1", "segment.bytes=1.5": "1.5", "leader.replication.throttled.rate=10MB/s": "10000000", "cleanup.policy=7d": "7d",
	} {
		key, value, _ := strings.Cut(assignment, "=")
		if got := grammar.WithoutUnit(key, value); got != want {
			t.Errorf("%s is %s, want %s", assignment, got, want)
		}
	}
}

func TestUsageErrorNamesTheProgramOnce(t *testing.T) {
	if _, _, text := klamm("topic", "create"); !strings.HasPrefix(text, "klamm topic create takes") {
		t.Error(text)
	}
}

func TestEarlierFormsOfFlagsWorkButAreNotShown(t *testing.T) {
	for command, flags := range map[string]struct{ shown, hidden string }{
		"topic create":   {"--config stringArray", "-c, "},
		"topic alter":    {"--config stringArray", "-c, "},
		"mirror promote": {"--quiet-period duration", "--quiet "},
	} {
		if help := expectOutput(t, strings.Fields(command+" --help"), 0, flags.shown); strings.Contains(help, flags.hidden) {
			t.Errorf("the help of %s shows %q", command, flags.hidden)
		}
	}
	for line, want := range map[string]string{
		"topic create t -c a=1 --config a=2":        `"a" is given twice`,
		"topic alter t -ca=1 --config a=2":          `"a" is given twice`,
		"mirror promote m --all --quiet-period -1s": "--quiet-period must not be negative",
		"mirror promote m --all --quiet -1s":        "--quiet-period must not be negative",
		"mirror promote m --all --quie 1s":          "(did you mean --quiet-period?)",
	} {
		if text := expectOutput(t, strings.Fields(line), 2, want); strings.Count(text, "\n") != 1 {
			t.Errorf("%s prints more than its error:\n%s", line, text)
		}
	}
}
