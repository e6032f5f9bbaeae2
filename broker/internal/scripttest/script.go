package scripttest

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/rs/zerolog"

	"github.com/klamm/klamm/protocol"
)

// Run runs each script in dir on a new cluster. start adds the services under test, and returns
// the function that runs their commands.
func Run(t *testing.T, dir string, start func(*Cluster) func(Command)) {
	datadriven.Walk(t, dir, func(t *testing.T, path string) {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t)
			defer c.stop()
			c.commands = start(c)
			c.registerBrokers()
			datadriven.RunTest(t, path, func(_ *testing.T, d *datadriven.TestData) string { return c.execute(Command{d, t}) })
		})
	})
}

// execute runs a command and returns its output.
func (c *Cluster) execute(cmd Command) (output string) {
	if cmd.Cmd != "setup" {
		began := time.Now()
		c.run(cmd)
		synctest.Wait()
		return c.takeEvents(began)
	}
	for line := range strings.Lines(cmd.Input) {
		name, args, err := datadriven.ParseLine(line)
		cmd.Must(err)
		output += c.execute(Command{&datadriven.TestData{Pos: cmd.Pos, Cmd: name, CmdArgs: args}, cmd.T})
	}
	return output
}

// Command is one command of a script. Its methods fail the test if an argument is invalid.
type Command struct {
	*datadriven.TestData
	T *testing.T
}

// Word returns the argument at index i.
func (c Command) Word(i int) string {
	if i >= len(c.CmdArgs) {
		c.Fatalf(c.T, "%s needs %d arguments", c.Cmd, i+1)
	}
	return c.CmdArgs[i].Key
}

// Text returns the value of the argument key=value, or fallback.
func (c Command) Text(key, fallback string) string {
	c.MaybeScanArgs(c.T, key, &fallback)
	return fallback
}

// Int returns the value of the argument key=N, or fallback.
func (c Command) Int(key string, fallback int) int {
	c.MaybeScanArgs(c.T, key, &fallback)
	return fallback
}

// Number parses an integer.
func (c Command) Number(text string) int {
	n, err := strconv.Atoi(text)
	c.Must(err)
	return n
}

// Duration parses a duration.
func (c Command) Duration(text string) time.Duration {
	d, err := time.ParseDuration(text)
	c.Must(err)
	return d
}

// Partitions returns the arguments of the form topic-N.
func (c Command) Partitions() (partitions []protocol.TopicPartition) {
	for _, arg := range c.CmdArgs {
		topic, index, _ := strings.Cut(arg.Key, "-")
		if n, err := strconv.Atoi(index); err == nil && topic != "" {
			partitions = append(partitions, protocol.TopicPartition{Topic: topic, Partition: int32(n)})
		}
	}
	return partitions
}

// Must fails the test if err is not nil.
func (c Command) Must(err error) {
	if err != nil {
		c.Fatalf(c.T, "%s: %v", c.Cmd, err)
	}
}

// Code returns the name of an error's code, or "ok".
func Code(err error) string {
	if code := protocol.CodeOf(err); code != protocol.None {
		return code.Error()
	}
	return "ok"
}

// event is one line of output.
type event struct {
	at           time.Time
	stream, text string
}

// Event adds a line to the output. Lines of the same instant are sorted by stream, so concurrent
// activities must use different streams. Within a stream, lines keep their order.
func (c *Cluster) Event(stream, format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.events = append(c.events, event{time.Now(), stream, fmt.Sprintf(format, args...)})
}

// Printf adds a line of the current command's own output.
func (c *Cluster) Printf(format string, args ...any) { c.Event("~", format, args...) }

// Do runs an operation that may block. Its result is printed by the command during which it ends.
func (c *Cluster) Do(name string, operation func(context.Context) string) {
	done := make(chan struct{})
	c.Go(func(ctx context.Context) {
		defer close(done)
		c.Event("~"+name, "%s: %s", name, operation(ctx))
	})
	synctest.Wait()
	select {
	case <-done:
	default:
		c.Event("~"+name, "%s: waiting", name)
	}
}

// Logger returns a logger that adds the messages of warnings and errors to the output.
func (c *Cluster) Logger() zerolog.Logger {
	return zerolog.New(io.Discard).Level(zerolog.WarnLevel).Hook(zerolog.HookFunc(func(_ *zerolog.Event, level zerolog.Level, message string) {
		c.Event("|"+message, "%s: %s", level, message)
	}))
}

// maxTimes is the number of times up to which a repeated line lists them all.
const maxTimes = 9

// takeEvents returns the output of a command. Lines are followed by their time since began, unless
// that is zero. A repeated line is printed once.
func (c *Cluster) takeEvents(began time.Time) string {
	c.mu.Lock()
	events := c.events
	c.events = nil
	c.mu.Unlock()
	slices.SortStableFunc(events, func(a, b event) int { return cmp.Or(a.at.Compare(b.at), cmp.Compare(a.stream, b.stream)) })
	var lines []string
	times := make(map[string][]string)
	for _, e := range events {
		if len(times[e.text]) == 0 {
			lines = append(lines, e.text)
		}
		times[e.text] = append(times[e.text], e.at.Sub(began).String())
	}
	var output strings.Builder
	for _, line := range lines {
		output.WriteString(line)
		switch at := times[line]; {
		case len(at) > maxTimes:
			fmt.Fprintf(&output, " [%d times from %s to %s]", len(at), at[0], at[len(at)-1])
		case at[len(at)-1] != "0s":
			fmt.Fprintf(&output, " [at %s]", strings.Join(at, ", "))
		case len(at) > 1:
			fmt.Fprintf(&output, " [%d times]", len(at))
		}
		output.WriteByte('\n')
	}
	return output.String()
}
