package metadatacmd

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/internal/changes"
	"github.com/klamm/klamm/metadata/inspect"
)

// maxParagraphs is the number of partitions whose explanations fit on a screen.
const maxParagraphs = 4

func newExplainCommand() *cobra.Command {
	var flags metadataFlags
	var all bool
	cmd := &cobra.Command{
		Use:   "explain [DIR|FILE...] NAME",
		Short: "Explain the state of a topic, a partition or another object",
		Long: `Show a partition's leader and ISR, when and why they last changed, and which
brokers must be started if the partition is offline. For a topic with more than four
partitions, explain one partition in each state, and list the others. For a broker or another
object, show its state and its latest changes.` + namesHelp + sourceHelp,
		Example: `  klamm metadata explain -b localhost:9092 orders
  klamm metadata explain brokers/3
  klamm metadata explain --at 5m /var/lib/klamm/data orders/0`,
		RunE: func(cmd *cobra.Command, args []string) error {
			files, args, err := flags.cutFilesBeforeName(cmd, args)
			if err != nil {
				return err
			}
			if len(args) == 0 || (len(args) > 1 && !isName(cmd, args)) {
				return cli.Usagef("%s takes a topic, a partition or another object, and either a directory or a cluster; see %[1]s --help", cmd.CommandPath())
			}
			name, err := parseName(cmd, args)
			// A topic may have the name of a kind, as in brokers/1, and then comes first.
			topics, notTopic := inspect.ParseTopicOrPartition(name.String())
			if notTopic != nil && err != nil {
				return cli.Usagef("%w, nor another object such as brokers/1", notTopic)
			}
			unnamed, _ := errors.AsType[*inspect.MissingNameError](err)
			others := slices.DeleteFunc(slices.Clone(name.meanings), func(o inspect.Object) bool { return slices.Contains(topics, o) })
			if len(others) > 0 && others[0].Topic() != "" {
				topics, others = append(topics, others...), nil
			}
			result, err := readMetadata(cmd, &flags, files, func(src inspect.Source, at inspect.At) (explanation, error) {
				if unnamed != nil {
					if err := requireTopic(src, at, name, unnamed); err != nil {
						return explanation{}, err
					}
				}
				return readExplanation(namedTopics{src, name}, at, topics, others)
			})
			switch {
			case err != nil:
				return err
			case result.object != nil:
				return cli.Show(cmd, &flags.ClusterFlags, result.object, func(w io.Writer, e *changes.Explanation) error {
					_, err := fmt.Fprintln(w, strings.Join(e.Lines, "\n"))
					return err
				})
			}
			return cli.Show(cmd, &flags.ClusterFlags, result.partitions, func(w io.Writer, e *inspect.Explanation) error {
				if err := printConfigLine(w, e); err != nil {
					return err
				}
				if all || len(e.Partitions) <= maxParagraphs {
					return e.Print(w)
				}
				return printByState(w, e)
			})
		},
	}
	flags.register(cmd, "print one JSON object")
	flags.registerMoment(cmd)
	cmd.Flags().BoolVar(&all, "all", false, "explain every partition of the topic")
	return cmd
}

// requireTopic asks for the missing name after a kind such as brokers, unless a topic is named like the kind.
func requireTopic(src inspect.Source, at inspect.At, kind objectName, unnamed *inspect.MissingNameError) error {
	img, err := inspect.ReadImage(namedTopics{src, kind}, at)
	if err != nil || inspect.Exists(img, "topics/"+kind.String()) {
		return err
	}
	return fmt.Errorf("%w Name one, as in topics/orders or brokers/1. For an overview, use klamm metadata show", unnamed)
}

// explanation has one of its fields set.
type explanation struct {
	partitions *inspect.Explanation
	object     *changes.Explanation
}

// readExplanation explains the first of the topics and partitions that exists, or else one of the other objects.
func readExplanation(src namedTopics, at inspect.At, topics, others []inspect.Object) (e explanation, err error) {
	if len(others) > 0 {
		img, err := inspect.ReadImage(src, at)
		if err != nil {
			return e, err
		}
		if !slices.ContainsFunc(topics, func(o inspect.Object) bool { return inspect.Exists(img, o.String()) }) {
			e.object, err = changes.Explain(src, img, others)
			return e, err
		}
	}
	e.partitions, err = inspect.ReadExplanation(src, at, topics...)
	return e, err
}

// printConfigLine prints the configs of a topic, if it has any.
func printConfigLine(w io.Writer, e *inspect.Explanation) error {
	if len(e.Configs) == 0 {
		return nil
	}
	var configs []string
	for _, key := range slices.Sorted(maps.Keys(e.Configs)) {
		configs = append(configs, key+"="+grammar.WithUnit(key, e.Configs[key]))
	}
	_, err := fmt.Fprintf(w, "%s\n\n", termsafe.Line("configs of "+e.Topic+": "+strings.Join(configs, ", ")))
	return err
}

// printByState explains the first partition of each state, and lists those that have the same.
func printByState(w io.Writer, e *inspect.Explanation) error {
	var firsts []inspect.PartitionExplanation
	same := map[string][]int32{}
	for _, p := range e.Partitions {
		if same[p.State] == nil {
			firsts = append(firsts, p)
		}
		same[p.State] = append(same[p.State], p.Partition)
	}
	var text strings.Builder
	var counts []string
	for _, p := range firsts {
		fmt.Fprintln(&text, strings.Join(p.Lines, "\n"))
		if others := same[p.State][1:]; len(others) > 0 {
			fmt.Fprintf(&text, "also %s: partitions %s\n", p.State, runs(others))
		}
		fmt.Fprintln(&text)
		counts = append(counts, fmt.Sprintf("%d %s", len(same[p.State]), p.State))
	}
	_, err := fmt.Fprintf(w, "%s%s has %d partitions: %s\nTo see the others, name one as in %[2]s/%[5]d, or add --all.\n",
		&text, e.Topic, len(e.Partitions), strings.Join(counts, "; "), e.Partitions[len(e.Partitions)-1].Partition)
	return err
}

// runs formats sorted numbers, with a range for consecutive ones: 1-3,7.
func runs(numbers []int32) string {
	var parts []string
	for len(numbers) > 0 {
		n := 1
		for n < len(numbers) && numbers[n] == numbers[n-1]+1 {
			n++
		}
		part := fmt.Sprint(numbers[0])
		if n > 1 {
			part += fmt.Sprint("-", numbers[n-1])
		}
		parts, numbers = append(parts, part), numbers[n:]
	}
	return strings.Join(parts, ",")
}
