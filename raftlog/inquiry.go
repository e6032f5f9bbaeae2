package raftlog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/klamm/klamm/protocol"
)

// standing is a voter's response to an inquiry. It is sent in the Reason of the welcome.
type standing string

const (
	standingEmpty    standing = "empty"    // the responder has no entries
	standingKnown    standing = "known"    // it has entries, and knows the caller's disk
	standingUnknown  standing = "unknown"  // it has entries, and has never seen the caller
	standingReplaced standing = "replaced" // it has entries, and knew the caller with another disk
)

// dynamicSuffix follows the standing if the responder's voters are in the log. Then come the
// responder's voters with the directories that it knows, as in "known;1:DIRECTORY;2".
const dynamicSuffix = ",dynamic"

// inquiryResponse is a decoded response to an inquiry.
type inquiryResponse struct {
	standing standing
	dynamic  bool
	who      peerID
	server   raft.ServerID
	store    protocol.UUID
	voters   []peerID // nil if they do not fit the response
}

// listsOtherVoters reports whether the responder's voters have other node IDs than these.
func (r *inquiryResponse) listsOtherVoters(voters []Voter) bool {
	return r.voters != nil && (len(r.voters) != len(voters) || slices.ContainsFunc(voters, func(v Voter) bool {
		return !slices.ContainsFunc(r.voters, func(p peerID) bool { return p.Node == v.ID })
	}))
}

// parseInquiryResponse returns nil for a standing that this release does not know.
func parseInquiryResponse(w welcome, from Voter) *inquiryResponse {
	fields := strings.Split(w.Reason, ";")
	text, dynamic := strings.CutSuffix(fields[0], dynamicSuffix)
	var voters []peerID
	for _, field := range fields[1:] {
		voters = append(voters, peerOf(raft.ServerID(field)))
	}
	switch s := standing(text); {
	case s == standingEmpty && from.DirectoryID != protocol.ZeroUUID && from.DirectoryID != w.Who.Directory:
		return nil // it has the voter's node ID, but is not that voter
	case s == standingEmpty, s == standingKnown, s == standingUnknown, s == standingReplaced:
		return &inquiryResponse{standing: s, dynamic: dynamic, who: w.Who, server: from.peer().server(), store: w.Store, voters: voters}
	}
	return nil
}

func (e *Engine) respondToInquiry(h hello) welcome {
	w := welcome{Who: peerID{Node: e.cfg.NodeID, Directory: e.cfg.DirectoryID}, Store: e.store}
	s, err := e.standingOf(h)
	if s == standingReplaced {
		e.log.Warn().Err(ErrDiskReplaced).Int32("peer", int32(h.Caller.Node)).Msg("a voter has lost its disk; its log says how to replace it")
	}
	if err != nil {
		w.Refused, w.Reason = true, err.Error()
		return w
	}
	w.Reason = string(s)
	if e.voters.dynamic() {
		w.Reason += dynamicSuffix
	}
	listed := w.Reason
	for _, v := range e.voters.list() {
		directory, _ := e.directory(v.ID)
		listed += ";" + string(peerID{Node: v.ID, Directory: directory}.server())
	}
	if len(listed) <= maxReasonBytes {
		w.Reason = listed
	}
	return w
}

// learnPins copies the pins that this node lacks from the voters that have entries. A follower
// pins only its leaders, so a new leader may never have met a voter that has since lost its disk.
func (e *Engine) learnPins(ctx context.Context) {
	voters := e.voters.list()
	for _, response := range e.inquireAll(ctx, voters, optionalInquiryTimeout) {
		if response == nil || response.standing == standingEmpty || response.listsOtherVoters(voters) {
			continue
		}
		for _, peer := range response.voters {
			e.pinIfUnknown(peer)
		}
	}
}

// pinIfUnknown pins the directory of another voter, unless it has a pin.
func (e *Engine) pinIfUnknown(peer peerID) {
	if _, known := e.directory(peer.Node); !known && peer.Directory != protocol.ZeroUUID {
		_ = e.pins.check(peer) // another pin came first, or the store has failed and stops the engine
	}
}

func (e *Engine) standingOf(h hello) (standing, error) {
	_, isVoter := e.voters.endpoint(peerOf(h.server()))
	_, isListed := e.voters.endpoint(h.Caller) // with its present directory
	switch {
	case h.Cluster != e.cfg.ClusterID:
		return "", fmt.Errorf("%s belongs to cluster %q, but node %d to cluster %q", h.Caller, h.Cluster, e.cfg.NodeID, e.cfg.ClusterID)
	case h.Want.Node != e.cfg.NodeID || h.Caller.Node == e.cfg.NodeID:
		return "", fmt.Errorf("%s expected %s, but this is node %d", h.Caller, h.Want, e.cfg.NodeID)
	case h.Caller.Directory == protocol.ZeroUUID:
		return "", errors.New("the caller has no directory id")
	}
	switch has, err := e.hasEntries(); {
	case err != nil:
		return "", err
	case !has && isVoter:
		// Without entries, this node has no reason to keep the caller's earlier disk pinned.
		return standingEmpty, e.pins.replace(h.Caller, h.server(), h.Store)
	case !has:
		return standingEmpty, nil
	case !isVoter && h.ByDirectory:
		return standingUnknown, nil
	case !h.ByDirectory && !isListed && e.voters.dynamic():
		return standingReplaced, nil // a former static voter, which can only join again
	}
	return e.pins.standingOf(h)
}
