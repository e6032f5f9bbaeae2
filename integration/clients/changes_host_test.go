//go:build integration

package clients

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
)

// changeHost is a process that runs many clients of one library. A line of input is a client's name
// and a command, and gets the reply "NAME ok" or "NAME failed TEXT":
//
//	NAME producer BOOTSTRAP KIND         creates a producer
//	NAME send TOPIC PARTITION VALUE...   waits for the acknowledgements; begins a transaction if necessary
//	NAME commit|abort                    ends the transaction
//	NAME member BOOTSTRAP TYPE TOPIC     joins the group that has the name of the topic
//	NAME subscribe TOPIC...              replaces a member's subscription
//	NAME close                           commits what a member has read, and closes the client
//
// A member also prints "NAME read VALUE" for each record, and "NAME died TEXT" at a fatal error.
// The hosts of Java and librdkafka take KEY=VALUE arguments, which replace their common settings.
type changeHost struct {
	process *harness.Process

	mu      sync.Mutex
	clients map[string]*hosted
}

// hosted is a producer or a member in a host.
type hosted struct {
	host    *changeHost
	name    string
	replies chan error // size 1: a client has one command at a time
	inbox   *inbox     // of a member
}

func startChangeHost(t *testing.T, library string, command ...string) *changeHost {
	h := &changeHost{clients: make(map[string]*hosted)}
	h.process = harness.StartProcess(t, library, command, func(line string) {
		name, rest, _ := strings.Cut(line, " ")
		event, text, _ := strings.Cut(rest, " ")
		h.mu.Lock()
		c := h.clients[name]
		h.mu.Unlock()
		switch {
		case c == nil:
			t.Errorf("%s printed %q", library, line)
		case event == "read":
			c.inbox.add(text)
		case event == "died":
			c.inbox.fail(errors.New(text))
		case event == "ok":
			c.reply(nil)
		default:
			c.reply(errors.New(text))
		}
	})
	return h
}

func startJava(t *testing.T, settings ...string) *changeHost {
	classPath := harness.JavaClassPath(t, "testdata/applications/streams/pom.xml", "../../changes/Clients.java")
	return startChangeHost(t, "Java", append([]string{
		"java", "-Xmx1G", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", classPath, "Clients", t.TempDir(),
	}, settings...)...)
}

func scriptCommand(t *testing.T, language *harness.Language, file string, args ...string) []string {
	_, words := language.Ready(t)
	return slices.Concat([]string{"env"}, words, []string{filepath.Join("testdata", "changes", file)}, args)
}

func (h *changeHost) open(in *inbox, command ...string) (*hosted, error) {
	h.mu.Lock()
	c := &hosted{host: h, name: fmt.Sprint("c", len(h.clients)), replies: make(chan error, 1), inbox: in}
	h.clients[c.name] = c
	h.mu.Unlock()
	return c, c.call(command...)
}

func (h *changeHost) producer(bootstrap []string, kind producerKind) (producer, error) {
	return h.open(nil, "producer", strings.Join(bootstrap, ","), string(kind))
}

func (h *changeHost) member(bootstrap []string, kind groupType, topic string, in *inbox) (changeMember, error) {
	return h.open(in, "member", strings.Join(bootstrap, ","), string(kind), topic)
}

func (c *hosted) reply(err error) {
	select {
	case c.replies <- err:
	default: // its call has timed out
	}
}

func (c *hosted) call(command ...string) error {
	if _, err := fmt.Fprintln(c.host.process.In, c.name, strings.Join(command, " ")); err != nil {
		return err
	}
	select {
	case err := <-c.replies:
		return err
	case <-time.After(patience):
		return fmt.Errorf("%s does not return", command[0])
	}
}

func (c *hosted) send(topic string, partition int32, values []string) error {
	return c.call(append([]string{"send", topic, fmt.Sprint(partition)}, values...)...)
}

func (c *hosted) subscribe(topics ...string) error {
	return c.call(append([]string{"subscribe"}, topics...)...)
}

func (c *hosted) commit() error { return c.call("commit") }
func (c *hosted) abort() error  { return c.call("abort") }
func (c *hosted) close() error  { return c.call("close") }
