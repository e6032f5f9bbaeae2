// Command imageshell is the shell of the image for tests, and the few commands that Compose files and
// the Kafka modules of Testcontainers call. It acts as the program whose name it is linked to.
//
// The shell is mvdan.cc/sh. The commands take only the options that those callers use, and refuse
// others. Unlike bash, the shell passes a stop signal on to the command that it is waiting for, so
// that docker stop shuts the node down cleanly.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"mvdan.cc/sh/v3/interp"
	"mvdan.cc/sh/v3/syntax"

	"github.com/klamm/klamm/cmd/internal/kafkascripts"
)

const (
	// stopTimeout exceeds any time that an engine gives a container to stop.
	stopTimeout = time.Hour
	// stoppedStatus is the exit code of a shell after SIGTERM.
	stoppedStatus = 128 + int(syscall.SIGTERM)
)

// streams are the standard files of a command.
type streams struct {
	in       io.Reader
	out, err io.Writer
}

func main() {
	os.Exit(run(filepath.Base(os.Args[0]), os.Args[1:], streams{os.Stdin, os.Stdout, os.Stderr}))
}

func run(name string, args []string, s streams) int {
	if script := kafkascripts.Find(strings.TrimSuffix(name, ".sh")); script != nil {
		if err := script(context.Background(), args, kafkascripts.Streams{In: s.in, Out: s.out, Err: s.err}); err != nil {
			fmt.Fprintf(s.err, "%s: %v\n", name, err)
			return 1 // as Kafka's scripts do for every failure
		}
		return 0
	}
	command, ok := commands[name]
	if !ok {
		fmt.Fprintf(s.err, "%s: this image has no such command\n", name)
		return 127
	}
	err := command(args, s)
	status, isStatus := errors.AsType[interp.ExitStatus](err)
	switch {
	case err == nil:
		return 0
	case isStatus:
		return int(status)
	case errors.Is(err, context.Canceled):
		return stoppedStatus
	}
	fmt.Fprintf(s.err, "%s: %v\n", name, err)
	return 2
}

// shell runs the text after -c, a file, or its standard input.
func shell(args []string, s streams) error {
	var options []string
	isText := false
	for len(args) > 0 && len(args[0]) > 1 && args[0][0] == '-' {
		letters := args[0][1:]
		args = args[1:]
		for _, letter := range letters {
			switch {
			case letter == 'c':
				isText = true
			case letter == 'l': // the image has no profile to read
			case letter == 'o' && len(args) > 0:
				options, args = append(options, "-o", args[0]), args[1:]
			default:
				options = append(options, "-"+string(letter))
			}
		}
	}
	script, name := s.in, "sh"
	switch {
	case isText && len(args) == 0:
		return errors.New("-c needs a command")
	case isText:
		script, args = strings.NewReader(args[0]), args[1:]
		if len(args) > 0 {
			name, args = args[0], args[1:]
		}
	case len(args) > 0:
		text, err := os.ReadFile(args[0])
		if err != nil {
			return err
		}
		script, name, args = strings.NewReader(string(text)), args[0], args[1:]
	}
	parsed, err := syntax.NewParser().Parse(script, name)
	if err != nil {
		return err
	}
	execute := func(interp.ExecHandlerFunc) interp.ExecHandlerFunc { return interp.DefaultExecHandler(stopTimeout) }
	runner, err := interp.New(interp.StdIO(s.in, s.out, s.err), interp.ExecHandlers(execute), interp.OpenHandler(openFileOrSocket),
		interp.Params(append(append(options, "--"), args...)...))
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	return runner.Run(ctx, parsed)
}
