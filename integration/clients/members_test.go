//go:build integration

package clients

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/klamm/klamm/integration/harness"
)

// host is a process that runs many members with one library. Its commands are
//
//	consume NAME SUBSCRIPTION KEY=VALUE...  starts a consumer; a regex begins with ^
//	share NAME TOPIC KEY=VALUE...           starts a share consumer (Java only)
//	leave NAME                              closes either
//
// It prints these events, which have one order for all members:
//
//	NAME assigned|revoked TOPIC/PARTITION
//	NAME read TOPIC/PARTITION VALUE
//	NAME delivered VALUE DELIVERY_COUNT
//	NAME left
//	NAME error TEXT
type host struct {
	process *harness.Process

	mu     sync.Mutex
	events map[string][]event // by group, which is the part of NAME before the colon
}

type event struct {
	member, kind string
	details      []string
}

func startJavaHost(t *testing.T) *host {
	return startHost(t, "Java", harness.KafkaTools(t), "java", filepath.Join("testdata", "java", "Members.java"))
}

func startLibrdkafkaHost(t *testing.T) *host {
	return startHost(t, "librdkafka", python("confluent_members.py").words(t)...)
}

func startHost(t *testing.T, library string, command ...string) *host {
	h := &host{events: make(map[string][]event)}
	h.process = harness.StartProcess(t, library, command, func(line string) {
		words := strings.Fields(line)
		if len(words) < 2 {
			t.Errorf("%s printed %q", library, line)
			return
		}
		group, member, _ := strings.Cut(words[0], ":")
		h.mu.Lock()
		defer h.mu.Unlock()
		h.events[group] = append(h.events[group], event{member, words[1], words[2:]})
	})
	return h
}

// hostedGroup is a group whose members run in a host. It has a topic of its name.
type hostedGroup struct {
	*harness.World
	host    *host
	name    string
	members []string

	// These follow from the events that update has seen.
	seen       int
	owners     map[string]string // by TOPIC/PARTITION
	revoked    map[string]int    // partitions, by member
	left       map[string]bool
	deliveries map[string][]string // by value: the readers, or a share group's delivery counts
}

const hostedPartitions = 6

func newHostedGroup(t *testing.T, n *harness.Node, h *host, name string) *hostedGroup {
	g := &hostedGroup{
		World: harness.NewWorld(t, &harness.Cluster{Nodes: []*harness.Node{n}}, roundRobin), host: h, name: name,
		owners: map[string]string{}, revoked: map[string]int{}, left: map[string]bool{}, deliveries: map[string][]string{},
	}
	g.Patience = patience
	g.createTopic(name)
	return g
}

func (g *hostedGroup) createTopic(topic string) {
	g.CreateOn(topic, slices.Repeat([][]int32{{1}}, hostedPartitions)...)
	g.AwaitISR(topic, 1)
}

// kill kills and restarts the node. The test gets a new client, because franz-go does not
// retry every request that meets a dead connection.
func (g *hostedGroup) kill(n *harness.Node) {
	n.Kill()
	n.Restart()
	g.Client = g.NewClient()
}

func (g *hostedGroup) send(command, member string, args ...string) {
	if _, err := fmt.Fprintln(g.host.process.In, strings.Join(append([]string{command, g.name + ":" + member}, args...), " ")); err != nil {
		g.T.Fatal(err)
	}
}

func (g *hostedGroup) start(command, member, subscription string, settings ...string) {
	g.members = append(g.members, member)
	g.send(command, member, append([]string{subscription, "bootstrap.servers=" + g.Bootstrap()[0], "group.id=" + g.name}, settings...)...)
}

func (g *hostedGroup) leave(members ...string) {
	g.T.Helper()
	for _, member := range members {
		g.send("leave", member)
		g.await(member+" to leave", func() bool { return g.left[member] })
		g.members = slices.DeleteFunc(g.members, func(m string) bool { return m == member })
	}
}

func (g *hostedGroup) await(what string, ok func() bool) {
	g.T.Helper()
	g.Await(what, func() bool { g.update(); return ok() })
}

// update applies the new events. It fails the test if a partition has two owners, or a
// member reads a partition that it does not own.
func (g *hostedGroup) update() {
	g.T.Helper()
	g.host.mu.Lock()
	events := g.host.events[g.name][g.seen:]
	g.host.mu.Unlock()
	g.seen += len(events)
	for _, e := range events {
		switch e.kind {
		case "assigned":
			if owner := g.owners[e.details[0]]; owner != "" && owner != e.member {
				g.T.Fatalf("%s was assigned to %s while %s owned it", e.details[0], e.member, owner)
			}
			g.owners[e.details[0]] = e.member
		case "revoked":
			delete(g.owners, e.details[0])
			g.revoked[e.member]++
		case "read":
			if owner := g.owners[e.details[0]]; owner != e.member {
				g.T.Fatalf("%s read %s, whose owner is %q", e.member, e.details[0], owner)
			}
			g.deliveries[e.details[1]] = append(g.deliveries[e.details[1]], e.member)
		case "delivered":
			g.deliveries[e.details[0]] = append(g.deliveries[e.details[0]], e.details[1])
		case "left":
			g.left[e.member] = true
		default:
			g.T.Fatalf("%s: %s %s", e.member, e.kind, strings.Join(e.details, " "))
		}
	}
}

// owned returns a member's partitions, sorted.
func (g *hostedGroup) owned(member string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(g.owners)), func(p string) bool { return g.owners[p] != member })
}
