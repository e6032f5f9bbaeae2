package admin

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// VoterChange is a completed change of the quorum's voters.
type VoterChange struct {
	Node        int32  `json:"node"`
	DirectoryID string `json:"directoryId"`
	Added       bool   `json:"added"` // false if the voter was removed
}

// AddVoter promotes an observer to voter, and waits until it has caught up. directory
// is only needed if the node is an observer with several.
func (c *Client) AddVoter(ctx context.Context, node int32, directory string) ([]VoterChange, error) {
	return c.changeVoters(ctx, node, directory, (*quorumChange).add)
}

// RemoveVoter demotes a voter to observer.
func (c *Client) RemoveVoter(ctx context.Context, node int32, directory string) ([]VoterChange, error) {
	return c.changeVoters(ctx, node, directory, (*quorumChange).remove)
}

// PlanVoterRemoval returns the change that RemoveVoter would request. The active controller can
// still refuse that request.
func (c *Client) PlanVoterRemoval(ctx context.Context, node int32, directory string) ([]VoterChange, error) {
	v, err := (&quorumChange{c: c, node: node, directory: directory}).voter(ctx)
	if err != nil {
		return nil, err
	}
	return []VoterChange{{Node: v.Node, DirectoryID: v.DirectoryID}}, nil
}

// ReplaceVoter replaces a voter's lost directory with the one that it now observes with.
// If it fails halfway, it also returns the change that it has made.
func (c *Client) ReplaceVoter(ctx context.Context, node int32, directory string) ([]VoterChange, error) {
	return c.changeVoters(ctx, node, directory, (*quorumChange).replace)
}

// UnregisterController removes the registration of a controller that was permanently removed, if it has one.
func (c *Client) UnregisterController(ctx context.Context, node int32) error {
	return c.with(ctx, func(ctx context.Context, conn *client.Conn) error {
		resp, err := (&kmsg.UnregisterControllerRequest{ControllerID: node}).RequestWith(ctx, conn)
		if err != nil || protocol.Error(resp.ErrorCode) == protocol.ErrControllerIDNotRegistered {
			return err
		}
		return final(protocol.Error(resp.ErrorCode), resp.ErrorMessage)
	})
}

func (c *Client) changeVoters(ctx context.Context, node int32, directory string, change func(*quorumChange, context.Context) error) ([]VoterChange, error) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timeout)
	defer cancel()
	q := &quorumChange{c: c, node: node, directory: directory}
	err := change(q, ctx)
	return q.done, err
}

// quorumChange is an operation on one voter.
type quorumChange struct {
	c         *Client
	node      int32
	directory string
	done      []VoterChange
}

func (q *quorumChange) add(ctx context.Context) error {
	status, err := q.ask(ctx)
	if err != nil {
		return err
	}
	if v, ok := findReplica(status.Voters, q.node, ""); ok {
		return fmt.Errorf("controller %d is already a voter, with directory %s; use klamm cluster quorum replace to change its directory", q.node, v.DirectoryID)
	}
	o, err := q.awaitObserver(ctx, status, "")
	if err != nil {
		return err
	}
	return q.addObserver(ctx, o)
}

func (q *quorumChange) remove(ctx context.Context) error {
	v, err := q.voter(ctx)
	if err != nil {
		return err
	}
	return q.removeVoter(ctx, v)
}

// voter finds the node among the voters.
func (q *quorumChange) voter(ctx context.Context) (QuorumReplica, error) {
	status, err := q.ask(ctx)
	if err != nil {
		return QuorumReplica{}, err
	}
	v, ok := findReplica(status.Voters, q.node, q.directory)
	if !ok {
		return v, fmt.Errorf("controller %d is not a voter; the voters are %s", q.node, replicaIDs(status.Voters))
	}
	return v, nil
}

func (q *quorumChange) replace(ctx context.Context) error {
	status, err := q.ask(ctx)
	if err != nil {
		return err
	}
	old, ok := findReplica(status.Voters, q.node, "")
	if !ok {
		return fmt.Errorf("controller %d is not a voter; the voters are %s. Use klamm cluster quorum add instead", q.node, replicaIDs(status.Voters))
	}
	o, err := q.awaitObserver(ctx, status, old.DirectoryID)
	if err != nil {
		return err
	}
	if err := q.removeVoter(ctx, old); err != nil {
		return err
	}
	if err := q.addObserver(ctx, o); err != nil {
		return fmt.Errorf("the old directory was removed, but the new one was not added (retry with klamm cluster quorum add %d): %w", q.node, err)
	}
	return nil
}

// ask returns the quorum, which has to be a dynamic one.
func (q *quorumChange) ask(ctx context.Context) (*Quorum, error) {
	status, err := q.c.Quorum(ctx)
	if err != nil {
		return nil, err
	}
	if status.IsStatic() {
		return nil, errors.New("cannot change the voters of a static quorum (controller.quorum.voters). Make it dynamic first: " +
			"klamm cluster feature upgrade kraft.version=1")
	}
	return status, nil
}

// awaitObserver waits until the node is an observer. If it replaces a lost directory, the observer
// must also fetch after status was read: a directory stays listed for minutes after it was replaced.
func (q *quorumChange) awaitObserver(ctx context.Context, status *Quorum, lost string) (QuorumReplica, error) {
	listed := status.Observers
	for {
		o, err := q.observer(status, lost)
		if err == nil {
			before, _ := findReplica(listed, o.Node, o.DirectoryID)
			if lost == "" || o.LastFetchMs != before.LastFetchMs {
				return o, nil
			}
			err = fmt.Errorf("controller %d no longer fetches with directory %s, so the voters were not changed: "+
				"start it, or see in klamm cluster quorum status whether another of its directories votes already", o.Node, o.DirectoryID)
		}
		if !wait.Sleep(ctx, retryPause) {
			return QuorumReplica{}, err
		}
		if next, aerr := q.ask(ctx); aerr == nil {
			status = next
		}
	}
}

// observer finds the node among the observers, with a directory other than the lost one.
func (q *quorumChange) observer(status *Quorum, lost string) (QuorumReplica, error) {
	var found []QuorumReplica
	for _, o := range status.Observers {
		if o.Node == q.node && o.DirectoryID != lost && (q.directory == "" || q.directory == o.DirectoryID) {
			found = append(found, o)
		}
	}
	// A wiped node stays listed with its old directory for a while.
	slices.SortFunc(found, func(a, b QuorumReplica) int { return int(b.LastFetchMs/1000 - a.LastFetchMs/1000) })
	switch {
	case len(found) == 0 && lost != "":
		return QuorumReplica{}, fmt.Errorf("controller %d is not an observer with a directory other than %s: "+
			"format its new disk with --no-initial-controllers (and controller.quorum.bootstrap.servers in place of controller.quorum.voters), and start it", q.node, lost)
	case len(found) == 0:
		return QuorumReplica{}, fmt.Errorf("controller %d is not an observer: format it with --no-initial-controllers, and start it", q.node)
	case len(found) > 1 && found[0].LastFetchMs-found[1].LastFetchMs < 5000:
		return QuorumReplica{}, fmt.Errorf("controller %d is an observer with two directories, %s and %s: choose one with --directory",
			q.node, found[0].DirectoryID, found[1].DirectoryID)
	}
	return found[0], nil
}

func (q *quorumChange) removeVoter(ctx context.Context, v QuorumReplica) error {
	req := kmsg.NewPtrRemoveRaftVoterRequest()
	req.VoterID, req.VoterDirectoryID = v.Node, mustUUID(v.DirectoryID)
	err := q.c.with(ctx, func(ctx context.Context, conn *client.Conn) error {
		response, err := conn.Request(ctx, req)
		if err != nil {
			return err
		}
		resp := response.(*kmsg.RemoveRaftVoterResponse)
		return final(protocol.Error(resp.ErrorCode), resp.ErrorMessage)
	})
	if errors.Is(err, protocol.ErrVoterNotFound) {
		// An attempt whose response was lost may have succeeded.
		if status, aerr := q.ask(ctx); aerr == nil {
			if _, votes := findReplica(status.Voters, v.Node, v.DirectoryID); !votes {
				err = nil
			}
		}
	}
	if err != nil {
		return fmt.Errorf("remove controller %d with directory %s: %w", v.Node, v.DirectoryID, err)
	}
	q.done = append(q.done, VoterChange{Node: v.Node, DirectoryID: v.DirectoryID})
	return nil
}

func (q *quorumChange) addObserver(ctx context.Context, o QuorumReplica) error {
	req := kmsg.NewPtrAddRaftVoterRequest()
	req.VoterID, req.VoterDirectoryID = o.Node, mustUUID(o.DirectoryID)
	err := q.c.with(ctx, func(ctx context.Context, conn *client.Conn) error {
		listener, err := q.c.controllerEndpoint(ctx, conn, len(q.c.cfg.Controllers) > 0, o.Node)
		if err != nil {
			return err
		}
		req.Listeners = []kmsg.AddRaftVoterRequestListener{listener}
		deadline, _ := ctx.Deadline()
		req.TimeoutMillis = timeoutMs(time.Until(deadline))
		response, err := conn.Request(ctx, req)
		if err != nil {
			return err
		}
		resp := response.(*kmsg.AddRaftVoterResponse)
		return final(protocol.Error(resp.ErrorCode), resp.ErrorMessage)
	})
	if errors.Is(err, protocol.ErrDuplicateVoter) {
		if status, aerr := q.ask(ctx); aerr == nil {
			if _, votes := findReplica(status.Voters, o.Node, o.DirectoryID); votes {
				err = nil
			}
		}
	}
	if err != nil {
		return fmt.Errorf("add controller %d with directory %s: %w", o.Node, o.DirectoryID, err)
	}
	q.done = append(q.done, VoterChange{Node: o.Node, DirectoryID: o.DirectoryID, Added: true})
	return nil
}

// timeoutMs converts a timeout for a request. It leaves the controller at least a second.
func timeoutMs(d time.Duration) int32 {
	return int32(min(max(d, time.Second).Milliseconds(), math.MaxInt32))
}

// controllerEndpoint is where a registered controller listens, under the name that
// the voters' listeners have.
func (c *Client) controllerEndpoint(ctx context.Context, conn *client.Conn, isController bool, node int32) (kmsg.AddRaftVoterRequestListener, error) {
	listener := kmsg.NewAddRaftVoterRequestListener()
	response, err := conn.Request(ctx, describeQuorum())
	if err != nil {
		return listener, err
	}
	resp := response.(*kmsg.DescribeQuorumResponse)
	_, leader, err := readQuorum(resp)
	if err != nil {
		return listener, err
	}
	for _, n := range resp.Nodes {
		if len(n.Listeners) > 0 {
			listener.Name = n.Listeners[0].Name
		}
	}
	if listener.Name == "" {
		return listener, finalError{errors.New("the voters' listeners are not known")}
	}
	if !isController {
		if conn, err = c.dial(ctx, leader); err != nil {
			return listener, err
		}
		defer conn.Close()
	}
	req := kmsg.NewPtrDescribeClusterRequest()
	req.EndpointType = 2 // controllers
	if response, err = conn.Request(ctx, req); err != nil {
		return listener, err
	}
	cluster := response.(*kmsg.DescribeClusterResponse)
	if code := protocol.Error(cluster.ErrorCode); code != protocol.None {
		return listener, refusal(code, cluster.ErrorMessage)
	}
	for _, b := range cluster.Brokers {
		if b.NodeID == node {
			listener.Host, listener.Port = b.Host, uint16(b.Port)
			return listener, nil
		}
	}
	return listener, fmt.Errorf("node %d is not registered as a controller", node)
}

// final returns the error of a response. It is final unless the leader has changed, or
// another change was in progress.
func final(code protocol.Error, text *string) error {
	switch code {
	case protocol.None:
		return nil
	case protocol.ErrNotLeaderForPartition, protocol.ErrNotController, protocol.ErrRequestTimedOut:
		return refusal(code, text)
	}
	return finalError{refusal(code, text)}
}

// findReplica looks for a node among replicas; an empty directory matches any.
func findReplica(replicas []QuorumReplica, node int32, directory string) (QuorumReplica, bool) {
	i := slices.IndexFunc(replicas, func(r QuorumReplica) bool {
		return r.Node == node && (directory == "" || r.DirectoryID == directory)
	})
	if i < 0 {
		return QuorumReplica{}, false
	}
	return replicas[i], true
}

func replicaIDs(replicas []QuorumReplica) string {
	var ids []string
	for _, r := range replicas {
		ids = append(ids, strconv.Itoa(int(r.Node)))
	}
	return strings.Join(ids, ", ")
}

// mustUUID reads a directory id that was printed here.
func mustUUID(text string) protocol.UUID {
	id, err := protocol.ParseUUID(text)
	if err != nil {
		panic(fmt.Sprintf("klamm: %q is not a valid directory id: %v", text, err))
	}
	return id
}
