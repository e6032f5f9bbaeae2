package quorum

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/controller"
	"github.com/klamm/klamm/internal/cluster/ownfeature"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
)

// voterSet knows the voters of the metadata log. They come from the configuration, or in a dynamic
// quorum (KIP-853) from the log.
type voterSet struct {
	log       func() snapshot.Quorum // the quorum as the log currently records it
	formatted snapshot.Quorum        // the quorum in the bootstrap checkpoint
	names     []string               // of the controller listeners, in the order of the configuration
	initial   []raftlog.Voter
	known     atomic.Pointer[knownVoters] // what logVoters returned last
	located   atomic.Pointer[locations]   // set by the locator
}

type knownVoters struct {
	record  *record.Voters
	located *locations
	voters  []raftlog.Voter
}

// FormattedToJoin reports whether a bootstrap checkpoint is that of --no-initial-controllers.
func FormattedToJoin(q snapshot.Quorum) bool { return q.Version > 0 && q.Voters == nil }

func newVoterSet(n *host.Node, formatted snapshot.Quorum) (*voterSet, error) {
	s := &voterSet{log: n.Metadata.Replayer.Quorum, formatted: formatted}
	for _, l := range n.Config.Listeners.Controller {
		s.names = append(s.names, l.Name)
	}
	configured := n.Config.Quorum.Voters
	if len(configured) == 0 && s.version() == 0 {
		configured = n.Config.Quorum.Controllers // they are static voters until the quorum is dynamic
	}
	if !s.begin(configured) {
		return nil, fmt.Errorf("%s: controller.quorum.voters is empty, and %s was not formatted with --standalone, --initial-controllers or --no-initial-controllers: name the voters, such as %d@localhost:9093, or format it again. "+
			"If this node was a broker of a static quorum, do neither: see docs/reference/quorum.md#change-a-nodes-roles",
			n.Config.File, n.Config.Dirs.Metadata, n.Config.Node.ID)
	}
	return s, nil
}

// begin chooses the voters with which a new Raft store starts. It reports false if nothing names
// them.
func (s *voterSet) begin(configured []config.Voter) (ok bool) {
	quorum := s.log()
	switch {
	case quorum.Version > 0 && len(configured) == 0 && quorum.Voters != nil && len(quorum.Voters.Voters) == 1:
		// The log names a single voter, from Kafka or from a recovery. Earlier voters no longer
		// count.
		s.initial = s.list(quorum.Voters)
	case s.formatted.Version > 0 && s.formatted.Voters != nil:
		s.initial = s.list(s.formatted.Voters)
	case s.formatted.Version > 0:
	case len(configured) > 0:
		// This also holds if the quorum has since become dynamic, because Raft has stored its
		// members.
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

// logVoters returns the voters in the log, at the addresses where they were found, or nil in a
// static quorum.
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

// all returns the current voters.
func (s *voterSet) all() []raftlog.Voter {
	if voters := s.logVoters(); voters != nil {
		return voters
	}
	return s.initial
}

func (s *voterSet) addresses() map[protocol.NodeID]string {
	addresses := make(map[protocol.NodeID]string)
	for _, v := range s.all() {
		addresses[v.ID] = v.Endpoint
	}
	return addresses
}

func (s *voterSet) ids() []protocol.NodeID {
	var ids []protocol.NodeID
	for _, v := range s.all() {
		ids = append(ids, v.ID)
	}
	return ids
}

// first returns the control records with which the first epoch of a dynamic quorum starts, or nil
// if the log has them.
func (s *voterSet) first() []record.Control {
	if s.formatted.Version == 0 || s.formatted.Voters == nil || s.log().Version > 0 {
		return nil
	}
	return []record.Control{&record.KRaftVersion{Version: s.formatted.Version}, s.formatted.Voters}
}

// version returns kraft.version from the log, or from the bootstrap checkpoint until the log has
// it.
func (s *voterSet) version() int16 { return max(s.log().Version, s.formatted.Version) }

// kraftVersions asks the controller at an address which levels of kraft.version it
// supports.
func (c *controllerRole) kraftVersions(ctx context.Context, addr string) (low, high int16, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout(c.Node))
	defer cancel()
	conn, err := c.connect(ctx, protocol.NoNode, addr) // Raft has just verified the peer
	if err != nil {
		return 0, 0, err
	}
	defer conn.Close()
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "klamm", "1"
	response, err := conn.Request(ctx, req)
	if err != nil {
		return 0, 0, err
	}
	resp, ok := response.(*kmsg.ApiVersionsResponse)
	if !ok {
		return 0, 0, fmt.Errorf("controller %s responded to ApiVersions with %T", addr, response)
	}
	if resp.ErrorCode != 0 {
		return 0, 0, fmt.Errorf("controller %s responded to ApiVersions with %w", addr, protocol.Error(resp.ErrorCode))
	}
	// Its registration is not enough, because an earlier incarnation may have written that.
	for _, own := range ownfeature.All() {
		listed := slices.ContainsFunc(resp.SupportedFeatures, func(f kmsg.ApiVersionsResponseSupportedFeature) bool { return f.Name == own.Name })
		if !listed && own.IsActive(c.Metadata.Replayer.Image()) {
			return 0, 0, protocol.Errorf(protocol.ErrInvalidRequest,
				"The controller at %s does not support %s, which the cluster has finalized. Start it with this release and an empty metadata directory.", addr, own.Name)
		}
	}
	for _, f := range resp.SupportedFeatures {
		if f.Name == feature.KRaftVersion {
			return f.MinVersion, f.MaxVersion, nil
		}
	}
	return 0, 0, nil
}
