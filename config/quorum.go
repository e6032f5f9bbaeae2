package config

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/klamm/klamm/protocol"
)

// Quorum is who votes over the metadata log, and how fast it gives up on whom.
type Quorum struct {
	// Voters (controller.quorum.voters) is the static set of controllers; empty
	// where the voters are in the metadata log (KIP-853).
	Voters []Voter
	// Bootstrap (controller.quorum.bootstrap.servers) are HOST:PORT of
	// controllers to ask for the voters, where those are in the log.
	Bootstrap []string
	// Controllers (klamm.quorum.controllers) lists all controllers of a quorum that manages its
	// own voters. It excludes Voters, and is the default of Bootstrap.
	Controllers []Voter
	// FoundedFile (klamm.quorum.founded.file) exists once Controllers have founded their quorum.
	// CreateFoundedFile (klamm.quorum.founded.file.create) is false if the platform provides it.
	FoundedFile       string
	CreateFoundedFile bool
	// AutoJoin (controller.quorum.auto.join.enable): a controller that has no vote asks
	// for one by itself, and for its lost disk's to be taken. Default false: an operator
	// does.
	AutoJoin bool
	// ElectionTimeout (controller.quorum.election.timeout.ms): how long a
	// candidate waits for votes. Default 1 s.
	ElectionTimeout time.Duration
	// FetchTimeout (controller.quorum.fetch.timeout.ms): how long a quorum
	// goes without hearing of its leader. Shorter elects sooner, also when
	// the leader was only slow. Default 2 s.
	FetchTimeout time.Duration
	// RequestTimeout (controller.quorum.request.timeout.ms) bounds a request
	// to a controller. Default 2 s.
	RequestTimeout time.Duration
	// RetryBackoff (controller.quorum.retry.backoff.ms) is the delay before a
	// failed request to a controller is retried. Default 20 ms.
	RetryBackoff time.Duration
	// FetchMaxBytes and SnapshotMaxBytes (controller.quorum.fetch.max.bytes,
	// controller.quorum.fetch.snapshot.max.bytes) bound one fetch of the metadata
	// log and of a snapshot. Defaults 1 MiB.
	FetchMaxBytes, SnapshotMaxBytes int32
}

// Voter is one entry of controller.quorum.voters: ID@HOST:PORT.
type Voter struct {
	ID   protocol.NodeID
	Host string
	Port int
}

// Address is what net.Dial takes.
func (v Voter) Address() string { return protocol.JoinAddress(v.Host, v.Port) }

// String is the entry as it stands in the file.
func (v Voter) String() string { return fmt.Sprintf("%d@%s", v.ID, v.Address()) }

// ParseVoter reads ID@HOST:PORT.
func ParseVoter(entry string) (Voter, error) {
	idText, address, ok := strings.Cut(entry, "@")
	if !ok {
		return Voter{}, fmt.Errorf("%q is not ID@HOST:PORT", entry)
	}
	id, err := strconv.ParseInt(idText, 10, 32)
	if err != nil || id < 0 {
		return Voter{}, fmt.Errorf("%q: %q is not a valid node ID", entry, idText)
	}
	l, err := parseAddress(address)
	if err != nil {
		return Voter{}, fmt.Errorf("%q is not ID@HOST:PORT", entry)
	}
	return Voter{ID: protocol.NodeID(id), Host: l.Host, Port: l.Port}, nil
}

func isPort(text string) bool {
	port, err := strconv.Atoi(text)
	return err == nil && port >= 0 && port <= 65535
}

func (r *reader) quorum(node Node) Quorum {
	const key = "controller.quorum.voters"
	q := Quorum{
		ElectionTimeout:  r.ms("controller.quorum.election.timeout.ms"),
		FetchTimeout:     r.ms("controller.quorum.fetch.timeout.ms"),
		RequestTimeout:   r.ms("controller.quorum.request.timeout.ms"),
		RetryBackoff:     r.ms("controller.quorum.retry.backoff.ms"),
		FetchMaxBytes:    r.int32("controller.quorum.fetch.max.bytes"),
		SnapshotMaxBytes: r.int32("controller.quorum.fetch.snapshot.max.bytes"),
		AutoJoin:         r.flag("controller.quorum.auto.join.enable"),
	}
	if node.IsController {
		r.checkRaftTimeout("controller.quorum.election.timeout.ms", minRaftTimeout)
		r.checkRaftTimeout("controller.quorum.fetch.timeout.ms", 2*minRaftTimeout) // Raft gets half of it.
	}
	const dynamic = "controller.quorum.bootstrap.servers"
	for _, server := range r.list(dynamic) {
		address, err := ParseAddress(server)
		if err != nil {
			r.fail(dynamic, "%v", err)
		}
		q.Bootstrap = append(q.Bootstrap, address)
	}
	const managed, founded = "klamm.quorum.controllers", "klamm.quorum.founded.file"
	q.Voters, q.Controllers, q.FoundedFile = r.voters(key, node), r.voters(managed, node), r.text(founded)
	q.CreateFoundedFile = q.FoundedFile != "" && r.flag(founded+".create")
	if len(q.Bootstrap) == 0 {
		for _, c := range q.Controllers {
			q.Bootstrap = append(q.Bootstrap, c.Address())
		}
	}
	switch {
	case r.wrong[key] || r.wrong[dynamic] || r.wrong[managed] || r.wrong["process.roles"] || r.wrong["node.id"]:
	case len(q.Voters) == 0 && len(q.Bootstrap) == 0:
		r.fail(key, "no controllers are configured; list the voters of a static quorum, such as 1@localhost:9093, or set controller.quorum.bootstrap.servers for a dynamic quorum")
	case len(q.Voters) > 0 && len(q.Controllers) > 0:
		r.fail(managed, "%s is set too; remove one of them", key)
	case q.FoundedFile != "" && len(q.Controllers) == 0:
		r.fail(founded, "it has no effect without %s", managed)
	}
	return q
}

// minRaftTimeout is the shortest timeout that the Raft library accepts.
const minRaftTimeout = 5 * time.Millisecond

// checkRaftTimeout refuses a timeout with which a controller cannot start. 0 stands for the default.
func (r *reader) checkRaftTimeout(name string, least time.Duration) {
	if timeout := r.ms(name); timeout > 0 && timeout < least {
		r.fail(name, "expected at least %d", least.Milliseconds())
	}
}

// voters reads a list of ID@HOST:PORT, which must name the node if and only if it is a controller.
func (r *reader) voters(key string, node Node) (voters []Voter) {
	seen := make(map[protocol.NodeID]bool)
	for _, entry := range r.list(key) {
		voter, err := ParseVoter(entry)
		if err != nil {
			r.fail(key, "%v", err)
			continue
		}
		if seen[voter.ID] {
			r.fail(key, "node %d is listed twice", voter.ID)
		}
		seen[voter.ID] = true
		voters = append(voters, voter)
	}
	switch {
	case len(voters) == 0 || r.wrong[key] || r.wrong["process.roles"] || r.wrong["node.id"]:
	case node.IsController && !seen[node.ID]:
		r.fail(key, "a controller must be one of the voters, and node.id %d is not", node.ID)
	case !node.IsController && seen[node.ID]:
		r.fail(key, "node.id %d is a voter, so process.roles must have controller", node.ID)
	}
	return voters
}
