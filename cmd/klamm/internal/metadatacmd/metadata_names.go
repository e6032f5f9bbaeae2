package metadatacmd

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/inspect"
)

// namesHelp is part of the help of the commands that take an object.
const namesHelp = `

NAME is a topic (orders), a partition (orders-0 or orders/0), or a path: topics/orders,
brokers/1, controllers/1, configs/topics/orders, users/alice, acls, quotas, features,
tokens or voters. A kind and a name work too, as in "broker 1" and User:alice.`

// objectName is the arguments that name an object or a path. The zero value is the whole cluster.
type objectName struct {
	words []string
	// meanings are in the order in which to try them. A path such as topics/orders/topicId has none.
	meanings []inspect.Object
}

func (n objectName) given() bool { return len(n.words) > 0 }

func (n objectName) String() string { return strings.Join(n.words, " ") }

// mentions matches any part of the arguments, which can name a topic in many forms.
func (n objectName) mentions(topic string) bool { return strings.Contains(n.String(), topic) }

// readImage is inspect.ReadImage without the partitions that the name does not need.
func (n objectName) readImage(src inspect.Source, at inspect.At) (*metadata.Image, error) {
	// The digest in image covers all partitions.
	section, below, _ := strings.Cut(strings.Trim(n.String(), "/"), "/")
	if section != "" && section != "image" && (section != "topics" || below != "") {
		src = namedTopics{src, n}
	}
	return inspect.ReadImage(src, at)
}

// namedTopics is a source of which only the partitions of the topics in a name are needed.
type namedTopics struct {
	inspect.Source
	name objectName
}

var _ inspect.Selective = namedTopics{}

func (s namedTopics) WantsPartitionsOf(topic string) bool { return s.name.mentions(topic) }

// parseName reads no argument, the name of an object, or a kind and a name.
func parseName(cmd *cobra.Command, args []string) (n objectName, err error) {
	n.words = args
	switch len(args) {
	case 0:
	case 1:
		n.meanings, err = inspect.ParseObjects(args[0])
		if _, unnamed := errors.AsType[*inspect.MissingNameError](err); unnamed {
			err = fmt.Errorf("%w Name one, as in topics/orders or brokers/1. For a topic with that name, write topics/%s", err, args[0])
		}
	case 2:
		exact, err := inspect.ParseObject(args[0], args[1])
		if err != nil {
			return n, cli.Usage(err)
		}
		// The name may repeat the kind, as in: user User:alice.
		if short, err := inspect.ParseObject(args[0], grammar.Name(args[1], args[0])); err == nil && short != exact {
			n.meanings = append(n.meanings, short)
		}
		n.meanings = append(n.meanings, exact)
	default:
		return n, cli.Usagef("%s takes a name such as topics/orders, or a kind and a name, after an optional directory; see %[1]s --help", cmd.CommandPath())
	}
	if err != nil {
		return n, cli.Usage(err)
	}
	return n, nil
}

// parsePath is parseName for the commands that read states, where one argument may lead to any value.
func parsePath(cmd *cobra.Command, args []string) (objectName, error) {
	name, err := parseName(cmd, args)
	if len(args) == 1 {
		return name, nil
	}
	return name, err
}

// isName reports whether the arguments can be a name or a path, and need not start with a directory.
func isName(cmd *cobra.Command, args []string) bool {
	_, err := parseName(cmd, args)
	return err == nil || (len(args) == 1 && isTreePath(args[0]))
}

// isTreePath reports whether an argument starts like a path in the tree that show prints.
func isTreePath(arg string) bool { return arg == "/" || inspect.IsPath(strings.TrimPrefix(arg, "/")) }

// cutObject reads optional files, and an optional object.
func (f *metadataFlags) cutObject(cmd *cobra.Command, args []string) (fileList, objectName, error) {
	_, notName := parseName(cmd, args)
	if len(args) == 1 && notName != nil && !looksLikeFile(args[0]) {
		if strings.ContainsAny(args[0], "/,") && !isTreePath(args[0]) {
			notName = fmt.Errorf("%s: no such file or directory, and %w", termsafe.Line(args[0]), notName)
		}
		return nil, objectName{}, notName
	}
	files, rest, err := f.cutFiles(cmd, args, notName == nil)
	if err != nil {
		return nil, objectName{}, err
	}
	name, err := parseName(cmd, rest)
	return files, name, err
}
