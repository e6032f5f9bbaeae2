package offline

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/internal/node/kept"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// epochsSkipped is how far the new quorum's epochs are above those that the survivors know.
// The lost voters may have held later elections, and brokers never follow a lower epoch.
const epochsSkipped = 100

// Recovery makes one surviving directory the only voter of a new quorum.
type Recovery struct {
	nodes    []*survivor
	best     *survivor
	unlocks  []func()
	listener *record.VoterEndpoint // of the chosen node; nil unless the caller gave one
	// laterCopies are the kept copies of metadata logs that end after best.
	laterCopies []string
}

// survivor is the directory of a surviving node.
type survivor struct {
	path string
	q    *inspect.Quorum
}

// OpenRecovery locks and reads the metadata directories of the surviving nodes. listener is
// empty, or the NAME://HOST:PORT at which the chosen node will listen as a controller.
func OpenRecovery(paths []string, listener string) (_ *Recovery, err error) {
	r := &Recovery{}
	if listener != "" {
		if r.listener, err = parseEndpoint(listener); err != nil {
			return nil, err
		}
	}
	if len(paths) == 0 {
		return nil, invalidf("a recovery needs the directories of the surviving nodes")
	}
	defer func() {
		if err != nil {
			r.Close()
		}
	}()
	for _, path := range paths {
		path = filepath.Clean(path)
		if path, err = filepath.Abs(path); err != nil {
			return nil, err
		}
		if slices.ContainsFunc(r.nodes, func(n *survivor) bool { return n.path == path }) {
			continue
		}
		unlock, err := Lock(path)
		if err != nil {
			return nil, err
		}
		r.unlocks = append(r.unlocks, unlock)
		q, err := inspect.LoadHeldQuorum(path)
		if err != nil {
			return nil, err
		}
		if q.Meta == nil {
			return nil, fmt.Errorf("%s has no meta.properties: pass the log directory that contains __cluster_metadata-0", path)
		}
		for _, other := range r.nodes {
			switch {
			case other.q.Meta.ClusterID != q.Meta.ClusterID:
				return nil, fmt.Errorf("%s belongs to cluster %s, but %s to cluster %s", other.path, other.q.Meta.ClusterID, path, q.Meta.ClusterID)
			case other.q.Meta.NodeID == q.Meta.NodeID:
				return nil, fmt.Errorf("%s and %s both belong to node %d: pass only one", other.path, path, q.Meta.NodeID)
			}
		}
		r.nodes = append(r.nodes, &survivor{path, q})
	}
	r.best = slices.MaxFunc(r.nodes, compareSurvivors)
	if err := r.findLaterCopies(); err != nil {
		return nil, err
	}
	return r, nil
}

func (r *Recovery) findLaterCopies() error {
	for _, n := range r.nodes {
		copies, err := kept.List(filepath.Dir(n.q.Dir))
		if err != nil {
			return err
		}
		for _, c := range copies {
			// A copy may have been set aside because it is corrupt.
			q, err := inspect.LoadHeldQuorum(c.Path)
			if err == nil && cmp.Or(cmp.Compare(q.LastEpoch, r.best.q.LastEpoch), cmp.Compare(q.EndOffset, r.best.q.EndOffset)) > 0 {
				r.laterCopies = append(r.laterCopies, c.Path)
			}
		}
	}
	return nil
}

// Close unlocks the directories.
func (r *Recovery) Close() {
	for _, unlock := range r.unlocks {
		unlock()
	}
}

// Apply changes the chosen directory, after it has backed up each file concerned.
func (r *Recovery) Apply() (*RecoveryPlan, error) {
	if err := r.Check(); err != nil {
		return nil, err
	}
	plan := r.Plan()
	if err := sidefile.Recovered.Create(vfs.OS(), r.best.q.Dir); err != nil {
		return nil, err
	}
	backups, err := r.best.makeLone(r.epoch(), r.listener)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", r.best.path, err)
	}
	plan.Applied, plan.Backups = true, append(plan.Backups, backups...)
	return plan, nil
}

func parseEndpoint(text string) (*record.VoterEndpoint, error) {
	name, address, ok := strings.Cut(text, "://")
	host, port, err := protocol.SplitAddress(address)
	if !ok || err != nil || name == "" || host == "" || net.ParseIP(host).IsUnspecified() || port == 0 {
		return nil, invalidf("--listener %q is not a valid NAME://HOST:PORT that other nodes can reach", text)
	}
	return &record.VoterEndpoint{Name: name, Host: host, Port: port}, nil
}

// compareSurvivors is Raft's order: the last epoch, then the length. A controller wins a tie.
func compareSurvivors(a, b *survivor) int {
	return cmp.Or(cmp.Compare(a.lastTerm(), b.lastTerm()), cmp.Compare(a.q.EndOffset, b.q.EndOffset),
		cmp.Compare(a.hasStore(), b.hasStore()), cmp.Compare(b.q.Meta.NodeID, a.q.Meta.NodeID))
}

// lastTerm is that of the last entry, which may be one of Raft's own.
func (l *survivor) lastTerm() uint64 {
	term := uint64(max(l.q.LastEpoch, 0))
	if l.q.Store != nil {
		term = max(term, l.q.Store.LastTerm)
	}
	return term
}

func (l *survivor) hasStore() int {
	if l.q.Store != nil {
		return 1
	}
	return 0
}

func (l *survivor) String() string { return l.describe().String() }

// voters returns the voters of the old quorum, as this node knows them.
func (l *survivor) voters() []protocol.NodeID {
	var ids []protocol.NodeID
	for _, m := range l.q.Members {
		ids = append(ids, m.ID)
	}
	switch {
	case l.q.Store != nil:
		return l.q.Store.Voters
	case l.q.Dynamic:
		return ids
	}
	return l.q.Voters
}

// isReplacement reports whether a directory has only the node ID of a voter, as after a new disk or a reset.
func (r *Recovery) isReplacement(n *survivor) bool {
	return slices.ContainsFunc(r.best.q.Members, func(m record.Voter) bool {
		return m.ID == n.q.Meta.NodeID && m.DirectoryID != protocol.ZeroUUID && m.DirectoryID != n.q.Meta.DirectoryID
	})
}

// hasLostStore reports whether the node cannot start, because its Raft store is damaged or gone.
func (l *survivor) hasLostStore() bool {
	hadStore, _ := sidefile.RaftMark.Exists(vfs.OS(), l.q.Dir) // the directory has just been read
	return l.q.Store == nil && (hadStore || !errors.Is(l.q.StoreErr, fs.ErrNotExist))
}

// Check returns an error if a recovery is not needed or not possible.
func (r *Recovery) Check() error {
	best := r.best
	voters := best.voters()
	whole := 0
	for _, n := range r.nodes {
		if n.q.Store != nil && slices.Contains(voters, n.q.Meta.NodeID) && !r.isReplacement(n) {
			whole++
		}
	}
	switch {
	case slices.Equal(voters, []protocol.NodeID{best.q.Meta.NodeID}) && !best.hasLostStore():
		return fmt.Errorf("%s is the only voter already: start its node", best)
	case len(voters) > 1 && whole > len(voters)/2:
		return fmt.Errorf("%d of the voters %s are here, a majority: nothing is lost, start their nodes. "+
			"If some cannot be started, leave out their directories", whole, JoinIDs(voters, ", "))
	case best.q.EndOffset == 0 && len(r.laterCopies) > 0:
		return errors.New("only kept copies have metadata; see docs/reference/quorum.md#undo-a-metadata-reset")
	case best.q.EndOffset == 0:
		return errors.New("there is no metadata to recover: format the nodes again")
	case best.q.Dynamic && best.self(r.listener) == nil:
		return fmt.Errorf("node %d was not a voter of the dynamic quorum: pass its new controller address with --listener NAME://HOST:PORT",
			best.q.Meta.NodeID)
	}
	return nil
}

// JoinIDs formats node IDs for a message.
func JoinIDs(ids []protocol.NodeID, separator string) string {
	var texts []string
	for _, id := range ids {
		texts = append(texts, strconv.Itoa(int(id)))
	}
	return strings.Join(texts, separator)
}

// self returns this node as a voter of a dynamic quorum, or nil if its address is unknown.
func (l *survivor) self(listener *record.VoterEndpoint) *record.Voter {
	v := record.Voter{ID: l.q.Meta.NodeID, DirectoryID: l.q.Meta.DirectoryID, MaxKRaft: 1}
	if listener != nil {
		v.Endpoints = []record.VoterEndpoint{*listener}
		return &v
	}
	for _, m := range l.q.Members {
		if m.ID == v.ID && m.DirectoryID == v.DirectoryID {
			return &m
		}
	}
	return nil
}

// epoch returns the first epoch of the new quorum.
func (r *Recovery) epoch() protocol.ControllerEpoch {
	var newest protocol.ControllerEpoch
	for _, n := range r.nodes {
		newest = max(newest, n.q.NewestEpoch())
	}
	return newest + epochsSkipped
}

// address returns the node's controller listener, or a placeholder.
func (l *survivor) address(listener *record.VoterEndpoint) string {
	if v := l.self(listener); v != nil && len(v.Endpoints) > 0 {
		return v.Endpoints[0].Address()
	}
	if img, err := inspect.Load(l.path, inspect.At{}); err == nil {
		if c, ok := img.Controller(l.q.Meta.NodeID); ok && len(c.Endpoints) > 0 {
			return c.Endpoints[0].Address()
		}
	}
	return "HOST:PORT"
}
