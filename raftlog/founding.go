package raftlog

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// An empty log does not show whether the quorum is new or the disk was lost, so a voter with an
// empty log queries the other voters before it starts Raft.
//
// A voter that the operator formatted starts unless one of them knew it with another disk. A voter
// with the mark raft.founding needs positive evidence, and waits until one of these holds:
//
//   - all voters respond, and none has entries: they found the quorum together;
//   - a voter with entries knows this disk: the founding was interrupted on this node;
//   - all voters respond, and a majority has entries: they founded the quorum without this one.
//
// A founder pins the disks of all others before it starts. Any surviving founder can therefore
// distinguish a late founder from a lost disk.

const (
	// A voter that needs no response does not delay its start for long.
	optionalInquiryTimeout = time.Second
	requiredInquiryTimeout = 10 * time.Second

	minInquiryPause = 20 * time.Millisecond
	maxInquiryPause = 500 * time.Millisecond
)

// ErrDiskReplaced is why a voter that has lost its disk does not vote.
var ErrDiskReplaced = errors.New("a wiped disk may not take a voter's place")

// ErrMustJoin is returned by Run if a static voter has lost its disk and the quorum has become
// dynamic. The node can join as a new member, after DiscardEmptyStore.
var ErrMustJoin = errors.New("this voter has lost its disk, and the quorum is dynamic")

// RequireAllVoters marks the metadata log's directory of a voter that was formatted without an
// operator. It then founds a quorum only together with all other voters.
func RequireAllVoters(dir string) error { return createMark(vfs.OS(), dir, sidefile.RaftFounding) }

// RequiresAllVoters reports whether a directory has that mark, which is removed when Raft starts.
func RequiresAllVoters(dir string) (bool, error) { return sidefile.RaftFounding.Exists(vfs.OS(), dir) }

// DiscardEmptyStore removes the Raft store of a voter that has never started Raft, and so has
// neither votes nor entries. It leaves any other store alone.
func DiscardEmptyStore(dir string) error { return sidefile.DiscardUnusedRaftStore(vfs.OS(), dir) }

// Obstacle returns why this voter has not started Raft, with the steps for the operator, or nil.
func (e *Engine) Obstacle() error {
	if err := e.obstacle.Load(); err != nil {
		return *err
	}
	return nil
}

// hasEntries reports whether the log holds more than the initial membership.
func (e *Engine) hasEntries() (bool, error) {
	last, err := e.logs.db.LastIndex()
	if err != nil || last > membershipIndex {
		return err == nil, err
	}
	metas, err := e.snaps.store.List()
	return len(metas) > 0, err
}

// awaitAdmission returns when this node may start Raft, or when ctx ends.
func (e *Engine) awaitAdmission(ctx context.Context) error {
	switch has, err := e.hasEntries(); {
	case err != nil:
		return err
	case has || !e.cfg.initial() || len(e.cfg.Voters) == 1:
		return sidefile.RaftFounding.Remove(e.cfg.FS, e.cfg.Dir)
	}
	strict, err := sidefile.RaftFounding.Exists(e.cfg.FS, e.cfg.Dir)
	if err != nil {
		return err
	}
	var refusal error
	for backoff := wait.NewBackoff(minInquiryPause, maxInquiryPause); ; {
		c := e.takeCensus(ctx, strict)
		if ctx.Err() != nil {
			return nil
		}
		if c.admits(strict) {
			e.obstacle.Store(nil)
			return e.admit(c)
		}
		if len(c.refusing) == 0 {
			if refusal == nil { // a refusal remains the cause while its source is down
				e.reportObstacle(c.waitingError(), false)
			}
		} else {
			if err := createMark(e.cfg.FS, e.cfg.Dir, sidefile.RaftFounding); err != nil {
				return err
			}
			if c.dynamic && e.cfg.static() {
				e.obstacle.Store(nil)
				return ErrMustJoin
			}
			strict, refusal = true, c.refusalError(&e.cfg)
			e.reportObstacle(refusal, true)
		}
		if !backoff.Sleep(ctx) {
			return nil
		}
	}
}

func (e *Engine) reportObstacle(err error, needsOperator bool) {
	switch old := e.obstacle.Swap(&err); {
	case old != nil && (*old).Error() == err.Error():
	case needsOperator:
		e.log.Error().Err(err).Msg("this controller has lost its disk, and does not vote")
	default:
		e.log.Info().Str("reason", err.Error()).Msg("waiting for the other voters")
	}
}

// admit pins the voters that found the quorum with this one, and removes the mark.
func (e *Engine) admit(c census) error {
	for _, peer := range c.founders {
		if err := e.pins.replace(peer.who, peer.server, peer.store); err != nil {
			return err
		}
	}
	return sidefile.RaftFounding.Remove(e.cfg.FS, e.cfg.Dir)
}

// census holds the other voters' responses to one round of inquiries.
type census struct {
	voters    int
	silent    []protocol.NodeID // did not respond
	holding   []protocol.NodeID // have entries
	refusing  []protocol.NodeID // have entries, and knew this voter with another disk
	founders  []inquiryResponse // have no entries
	differing []protocol.NodeID // have no entries, and other voters
	known     bool              // a voter with entries knows this disk
	dynamic   bool              // a refusing voter belongs to a dynamic quorum
}

func (e *Engine) takeCensus(ctx context.Context, strict bool) census {
	timeout := optionalInquiryTimeout
	if strict {
		timeout = requiredInquiryTimeout
	}
	responses := e.inquireAll(ctx, e.cfg.Voters, timeout)
	c := census{voters: len(e.cfg.Voters)}
	for i, v := range e.cfg.Voters {
		switch a := responses[i]; {
		case v.ID == e.cfg.NodeID:
		case a == nil:
			c.silent = append(c.silent, v.ID)
		case a.standing == standingEmpty && a.listsOtherVoters(e.cfg.Voters):
			c.differing = append(c.differing, v.ID)
		case a.standing == standingEmpty:
			c.founders = append(c.founders, *a)
		case a.standing == standingReplaced:
			c.refusing, c.dynamic = append(c.refusing, v.ID), c.dynamic || a.dynamic
		default:
			c.holding, c.known = append(c.holding, v.ID), c.known || a.standing == standingKnown
		}
	}
	return c
}

func (c census) admits(strict bool) bool {
	switch {
	case len(c.refusing) > 0 || len(c.differing) > 0:
		return false
	case !strict || c.known:
		return true
	}
	return len(c.silent) == 0 && (len(c.holding) == 0 || len(c.holding) > c.voters/2)
}

func (c census) waitingError() error {
	if len(c.differing) > 0 {
		return fmt.Errorf("the controllers %v are configured with other voters than this one, so the two could found separate quorums: give all of them the same list", c.differing)
	}
	if len(c.holding) > 0 {
		return fmt.Errorf("this voter's metadata log is empty, but the voters %v hold metadata, so it does not found a new quorum. "+
			"Start the other voters and mount their volumes; if a majority has lost its disks, run klamm metadata recover (docs/operate/runbook.md#a-lost-quorum)", c.holding)
	}
	return fmt.Errorf("this voter's metadata log is empty, and the voters %v have not responded. "+
		"A new quorum is founded only by all of its voters, because a missing one may hold the cluster's metadata: start them", c.silent)
}

func (c census) refusalError(cfg *Config) error {
	steps := "format an empty directory with --no-initial-controllers, start the node"
	if cfg.static() {
		steps = "run klamm cluster feature upgrade kraft.version=1, restart this node when it exits"
	}
	return fmt.Errorf("this voter's metadata log is empty, but the voters %v knew node %d with another disk: %w. If its volume is not mounted, mount it. "+
		"If it is lost and a majority of the voters is running, %s, and run klamm cluster quorum replace %[2]d. If a majority is lost, run klamm metadata recover (docs/operate/runbook.md#a-lost-quorum)",
		c.refusing, cfg.NodeID, ErrDiskReplaced, steps)
}

// inquireAll returns the response of each other voter, or nil in its place.
func (e *Engine) inquireAll(ctx context.Context, voters []Voter, timeout time.Duration) []*inquiryResponse {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	responses := make([]*inquiryResponse, len(voters))
	var group sync.WaitGroup
	for i, v := range voters {
		if v.ID != e.cfg.NodeID {
			group.Go(func() { responses[i] = e.inquire(ctx, v) })
		}
	}
	group.Wait()
	return responses
}

// inquire asks one voter whether it knows this node's disk. It returns nil if there is no usable
// response.
func (e *Engine) inquire(ctx context.Context, v Voter) *inquiryResponse {
	h := hello{
		Cluster: e.cfg.ClusterID, Caller: peerID{Node: e.cfg.NodeID, Directory: e.cfg.DirectoryID}, Want: peerID{Node: v.ID},
		ByDirectory: peerOf(e.own).Directory != protocol.ZeroUUID, Store: e.store, Inquiry: true,
	}
	w, err := e.exchange(ctx, v.Endpoint, h)
	if err == nil && w.Refused && w.Reason == errPreface.Error() {
		// Earlier releases do not support inquiries, but refuse a Raft connection from a replaced
		// disk.
		h.Inquiry = false
		if w, err = e.exchange(ctx, v.Endpoint, h); err == nil && !w.Refused {
			w.Reason = string(standingUnknown)
		} else if strings.Contains(w.Reason, "may not take a voter's place") {
			w.Refused, w.Reason = false, string(standingReplaced)
		}
	}
	if err == nil && w.Refused {
		err = errors.New(w.Reason)
		e.log.Warn().Err(err).Int32("peer", int32(v.ID)).Msg("a voter refused this node's inquiry")
	}
	if err != nil || w.Who.Node != v.ID {
		return nil
	}
	return parseInquiryResponse(w, v)
}

func (e *Engine) exchange(ctx context.Context, endpoint string, h hello) (welcome, error) {
	conn, err := e.cfg.Dial(ctx, endpoint)
	if err != nil {
		return welcome{}, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if _, err := conn.Write(h.encode()); err != nil {
		return welcome{}, err
	}
	return readWelcome(conn)
}

// acceptInquiry serves a connection while Raft is not running. It responds only to an inquiry.
func (e *Engine) acceptInquiry(conn net.Conn) {
	defer conn.Close()
	if conn.SetDeadline(time.Now().Add(prefaceTimeout)) != nil {
		return
	}
	if h, err := readHello(conn); err == nil && h.Inquiry {
		_, _ = conn.Write(e.respondToInquiry(h).encode()) // after an error, the caller retries
	}
}
