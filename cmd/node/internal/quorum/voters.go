package quorum

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/controller"
	"github.com/klamm/klamm/internal/host"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
)

// voterSet is who votes over the metadata log: those of the configuration, or of a
// dynamic quorum (KIP-853) those that the log has.
type voterSet struct {
	log       func() snapshot.Quorum // what the log says, as of now
	formatted snapshot.Quorum        // what the directory was formatted with
	names     []string               // of controller listeners, in the order of the configuration
	initial   []raftlog.Voter
	known     atomic.Pointer[knownVoters] // what logVoters returned last
	located   atomic.Pointer[locations]   // set by the locator
}

type knownVoters struct {
	record  *record.Voters
	located *locations
	voters  []raftlog.Voter
}

func newVoterSet(n *host.Node, formatted snapshot.Quorum) (*voterSet, error) {
	s := &voterSet{log: n.Metadata.Replayer.Quorum, formatted: formatted}
	for _, l := range n.Config.Listeners.Controller {
		s.names = append(s.names, l.Name)
	}
	if !s.begin(n.Config.Quorum.Voters) {
		return nil, fmt.Errorf("%s: controller.quorum.voters is empty, and %s was not formatted with --standalone, --initial-controllers or --no-initial-controllers: name the voters, such as %d@localhost:9093, or format it again",
			n.Config.File, n.Config.Dirs.Metadata, n.Config.Node.ID)
	}
	return s, nil
}

// begin finds those whom a Raft log begins with, where there is none here; it is not
// ok if nothing says who they are.
func (s *voterSet) begin(configured []config.Voter) (ok bool) {
	quorum := s.log()
	switch {
	case quorum.Version > 0 && len(configured) == 0 && quorum.Voters != nil && len(quorum.Voters.Voters) == 1:
		// A lone voter of Kafka's, or one that was made so, whoever voted once.
		s.initial = s.list(quorum.Voters)
	case s.formatted.Version > 0 && s.formatted.Voters != nil:
		s.initial = s.list(s.formatted.Voters)
	case s.formatted.Version > 0:
	case len(configured) > 0:
		// Also where the quorum has become dynamic since: Raft knows.
		for _, v := range configured {
			s.initial = append(s.initial, raftlog.Voter{ID: v.ID, Endpoint: v.Address()})
		}
	case quorum.Version == 0:
		return false
	}
	return true
}

// list returns a record's voters, each at the first of this node's controller listeners
// that it has. The voter's own order does not count: this node dials with the protocol of
// its first listener.
func (s *voterSet) list(r *record.Voters) []raftlog.Voter {
	var voters []raftlog.Voter
	for _, v := range r.Voters {
		names := s.names
		if i := slices.IndexFunc(names, func(name string) bool {
			return slices.ContainsFunc(v.Endpoints, func(e record.VoterEndpoint) bool { return e.Name == name })
		}); i >= 0 {
			names = names[i : i+1]
		}
		if at, ok := controller.RaftVoter(v, names...); ok {
			voters = append(voters, at)
		}
	}
	return voters
}

// logVoters are the voters that the log has, at the addresses where they were found;
// none while the quorum is static.
func (s *voterSet) logVoters() []raftlog.Voter {
	quorum := s.log()
	if quorum.Version == 0 || quorum.Voters == nil {
		return nil
	}
	located := s.located.Load()
	if known := s.known.Load(); known != nil && known.record == quorum.Voters && known.located == located {
		return known.voters
	}
	known := &knownVoters{record: quorum.Voters, located: located, voters: located.apply(s.list(quorum.Voters))}
	s.known.Store(known)
	return known.voters
}

// all are the voters as of now.
func (s *voterSet) all() []raftlog.Voter {
	if voters := s.logVoters(); voters != nil {
		return voters
	}
	return s.initial
}

func (s *voterSet) ids() []protocol.NodeID {
	var ids []protocol.NodeID
	for _, v := range s.all() {
		ids = append(ids, v.ID)
	}
	return ids
}

// first is what the first epoch of a dynamic quorum says of it, as long as its log
// has said nothing.
func (s *voterSet) first() []record.Control {
	if s.formatted.Version == 0 || s.formatted.Voters == nil || s.log().Version > 0 {
		return nil
	}
	return []record.Control{&record.KRaftVersion{Version: s.formatted.Version}, s.formatted.Voters}
}

// version is kraft.version: what the log says, or the format until it does.
func (s *voterSet) version() int16 { return max(s.log().Version, s.formatted.Version) }

// kraftVersions asks the controller at an address which levels of kraft.version it
// supports.
func (c *controllerRole) kraftVersions(ctx context.Context, addr string) (low, high int16, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout(c.Node))
	defer cancel()
	conn, err := c.connect(ctx, protocol.NoNode, addr) // Raft has just verified who is there
	if err != nil {
		return 0, 0, err
	}
	defer conn.Close()
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "klamm", "1"
	answer, err := conn.Request(ctx, req)
	if err != nil {
		return 0, 0, err
	}
	resp, ok := answer.(*kmsg.ApiVersionsResponse)
	if !ok {
		return 0, 0, fmt.Errorf("controller %s responded to ApiVersions with %T", addr, answer)
	}
	if resp.ErrorCode != 0 {
		return 0, 0, fmt.Errorf("controller %s responded to ApiVersions with %w", addr, protocol.Error(resp.ErrorCode))
	}
	for _, f := range resp.SupportedFeatures {
		if f.Name == feature.KRaftVersion {
			return f.MinVersion, f.MaxVersion, nil
		}
	}
	return 0, 0, nil
}
