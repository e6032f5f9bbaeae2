package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol"
)

// Problem is one finding of a health check. docs/reference/health.md lists the kinds.
type Problem = problem.Problem

// BackupHealth says how recent the backup is.
type BackupHealth = problem.Backup

// Health is the state of a cluster, as far as the principal may see it.
type Health struct {
	Healthy bool `json:"healthy"`
	// Problems say why the cluster is not healthy.
	Problems []string `json:"problems"`
	// Warnings need attention, but do not make the cluster unhealthy.
	Warnings []string `json:"warnings"`
	// Skipped names the checks that the principal is not allowed to make.
	Skipped []string `json:"skipped"`
	// Details has each entry of the three lists above with its kind. The entry of a node that has
	// failed as a broker and as a voter stands here twice, once for each kind. Retention that is
	// paused for lack of a quorum stands only here.
	Details []Problem `json:"details"`
	// Stale is set without an active controller. Brokers and partitions are then as it last recorded them.
	Stale bool `json:"stale"`
	// Unreachable are the brokers that are not fenced, but did not respond.
	Unreachable []int32 `json:"unreachable"`

	ClusterID string   `json:"clusterId"`
	Brokers   []Broker `json:"brokers"`
	Quorum    *Quorum  `json:"quorum"` // nil if unknown; never has a snapshot
	// Backup has the newest atomic recovery point that any broker knows. It is nil if none reports a backup.
	Backup *BackupHealth `json:"backup,omitempty"`

	Topics     int `json:"topics"`
	Partitions int `json:"partitions"`
	// Offline partitions have no leader, and those under min ISR refuse acks=all.
	// UnderReplicated ones have a replica out of sync, other than one that is being added.
	// Each is TOPIC-N, and stands only in the first list that applies.
	Offline         []string `json:"offline"`
	UnderMinISR     []string `json:"underMinIsr"`
	UnderReplicated []string `json:"underReplicated"`
	// MissingBrokers has, for each of those partitions, the brokers whose replicas are out of sync or offline.
	MissingBrokers map[string][]int32 `json:"-"`
	Reassigning    int                `json:"reassigning"`
	// NotPreferred counts the partitions whose preferred leader is in sync, but does not lead.
	NotPreferred int `json:"notPreferred"`
}

// controllerTimeout bounds the questions of a health check to the active controller, which
// a broker holds while there is none.
const controllerTimeout = 5 * time.Second

// errAwaitingController is the notice of a health check, whose result will have the advice.
var errAwaitingController = errors.New("the node is reachable, but no controller has responded")

// maxVoterLag is how long a healthy voter may go without catching up.
const maxVoterLag = 10 * time.Second

// Health checks the quorum, the brokers with their disks and lost records, and all partitions.
// It returns an error only if no broker responds.
func (c *Client) Health(ctx context.Context) (*Health, error) {
	return call(ctx, c, func(ctx context.Context) (_ *Health, err error) {
		h := &Health{
			Problems: []string{}, Warnings: []string{}, Skipped: []string{}, Details: []Problem{}, Unreachable: []int32{},
			Offline: []string{}, UnderMinISR: []string{}, UnderReplicated: []string{},
		}
		from := c.respondingBroker(ctx)
		moving := h.checkQuorum(ctx, c, from)
		if h.Stale { // the broker still holds that request, and later ones on its connection would wait
			from = bootstrapBroker{c}
		}
		if h.Brokers, err = brokersFrom(ctx, from); err != nil {
			return nil, err
		}
		meta, err := metadataFrom(ctx, from)
		if err != nil {
			return nil, err
		}
		h.ClusterID, h.Topics = text(meta.ClusterID), len(meta.Topics)
		probes := c.probeBrokers(ctx, h.ClusterID, h.Brokers, probeRequest{question: problem.Question{Voters: true}, needsLogDirs: true})
		if h.Stale {
			h.addNoQuorum(probes)
		}
		h.checkBrokers(meta.Topics, moving, probes, h.disksForAdvice(ctx, c, probes))
		h.checkPartitions(meta.Topics, moving, h.minISRs(ctx, from, meta.Topics))
		h.checkSingleReplicas(meta.Topics)
		h.addReports(ctx, c, meta.Topics, probes)
		h.checkDelays(probes)
		h.checkControllers(ctx, c, probes)
		h.checkVoters()
		h.Healthy = len(h.Problems) == 0
		return h, nil
	})
}

// voteGrace is how long AwaitHealth waits for a controller that has no vote or does not respond. Neither makes
// the cluster unhealthy at once, but a script that went on could stop one of the remaining voters. After this
// time, a voter that is down has become a problem.
const voteGrace = maxVoterLag + time.Second

// AwaitHealth repeats Health until the cluster is healthy or the limit has passed, and returns
// the last result. The limit includes the checks. It outlasts an outage, but not a refused login.
func (c *Client) AwaitHealth(ctx context.Context, limit time.Duration) (*Health, error) {
	lastUnhealthy := time.Now()
	return awaitWithin(ctx, c, limit, c.Health, func(h *Health, err error) bool {
		if err != nil || !h.Healthy {
			lastUnhealthy = time.Now()
			return isFinal(err)
		}
		return (!h.hasControllerWithoutVote() && !h.hasSilentVoter()) || time.Since(lastUnhealthy) >= voteGrace
	})
}

func (h *Health) add(p Problem) { h.addWithHelp(p, p.Kind.Help()) }

// addWithHelp adds a problem whose remedy may be in another entry of the runbook than that of its kind.
func (h *Health) addWithHelp(p Problem, help string) {
	if p.Kind.IsShared() && (slices.Contains(h.Warnings, p.Message) || slices.Contains(h.Problems, p.Message)) {
		return
	}
	// Without a quorum, these have its cause and its remedy.
	follows := h.Stale && slices.Contains([]problem.Kind{
		problem.MetadataStale, problem.BrokerDown, problem.BrokerUnreachable, problem.RetentionPaused,
	}, p.Kind)
	if follows {
		help = problem.NoQuorum.Help()
		if i := slices.IndexFunc(h.Details, func(d Problem) bool { return d.Kind == problem.NoQuorum }); i >= 0 {
			help = h.Details[i].Help
		}
	}
	p.Help = help
	h.Details = append(h.Details, p)
	switch {
	case follows && p.Kind == problem.RetentionPaused:
	case p.Kind == problem.NotChecked:
		h.Skipped = append(h.Skipped, p.Message)
	case p.Severity == problem.Warning:
		h.Warnings = append(h.Warnings, p.Message)
	case !slices.Contains(h.Problems, p.Message):
		h.Problems = append(h.Problems, p.Message)
	}
}

// failed records a check that could not be made.
func (h *Health) failed(check string, err error) {
	kind := problem.CheckFailed
	if isDenial(err) {
		kind = problem.NotChecked
	}
	rights := "Describe on the cluster"
	if errors.Is(convert(err, ""), protocol.ErrTopicAuthorizationFailed) {
		rights = "DescribeConfigs on the topics"
	}
	h.add(problem.New(kind, "%s: %v", check, withRights(err, rights)))
}

func isDenial(err error) bool {
	err = convert(err, "")
	return errors.Is(err, protocol.ErrClusterAuthorizationFailed) || errors.Is(err, protocol.ErrTopicAuthorizationFailed)
}

// checkQuorum sets Quorum or Stale. It also returns the reassignments in progress.
func (h *Health) checkQuorum(ctx context.Context, c *Client, from kmsg.Requestor) (moving map[topicIndex]Reassignment) {
	ctx, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	defer c.reportDelay(errAwaitingController)()
	var err error
	h.Quorum, err = quorumState(ctx, from)
	if h.Stale = err != nil && ctx.Err() != nil; h.Stale {
		return nil
	}
	if err != nil {
		h.failed("quorum", err)
		return nil
	}
	moves, err := listReassignments(ctx, from)
	if err != nil {
		h.failed("reassignments", err)
	}
	moving = make(map[topicIndex]Reassignment)
	for _, m := range moves {
		moving[m.key] = m
	}
	h.Reassigning = len(moves)
	return moving
}

// minISRs returns min.insync.replicas of the topics that have a replica out of sync.
func (h *Health) minISRs(ctx context.Context, from kmsg.Requestor, topics []topicMetadata) map[string]int {
	var affected []topicMetadata
	for _, t := range topics {
		if hasReplicaOutOfSync(t) {
			affected = append(affected, t)
		}
	}
	required, err := minInSyncReplicas(ctx, from, affected)
	if err != nil {
		h.failed("min.insync.replicas", err)
	}
	return required
}

func (h *Health) checkPartitions(topics []topicMetadata, moving map[topicIndex]Reassignment, minISR map[string]int) {
	var offline, advice string // the example of an offline partition, and the advice for it
	absent := map[int32]bool{} // the brokers with replicas that are out of sync
	h.MissingBrokers = make(map[string][]int32)
	for _, t := range topics {
		h.Partitions += len(t.Partitions)
		for _, p := range t.Partitions {
			key := topicIndex{text(t.Topic), p.Partition}
			missing := missingReplicas(p, moving[key])
			for _, id := range missing {
				absent[id] = true
			}
			if p.Leader >= 0 && len(p.Replicas) > 0 && p.Leader != p.Replicas[0] && slices.Contains(p.ISR, p.Replicas[0]) {
				h.NotPreferred++
			}
			if len(missing) > 0 {
				h.MissingBrokers[key.String()] = missing
			}
			switch {
			case p.Leader < 0:
				h.Offline = append(h.Offline, key.String())
				h.MissingBrokers[key.String()] = p.Replicas
				if offline == "" || (isOfInternalTopic(offline) && !protocol.IsInternalTopic(key.topic)) {
					offline, advice = key.String(), h.adviceForOffline(key, p)
				}
			case len(missing) > 0 && len(p.ISR) < minISR[key.topic]:
				h.UnderMinISR = append(h.UnderMinISR, key.String())
			case len(missing) > 0:
				h.UnderReplicated = append(h.UnderReplicated, key.String())
			}
		}
	}
	if len(h.Offline) > 0 {
		h.add(problem.New(problem.PartitionOffline, "offline partitions: %d, such as %s%s", len(h.Offline), offline, advice))
	}
	report := func(kind problem.Kind, state string, partitions []string) {
		if len(partitions) > 0 {
			example := max(0, slices.IndexFunc(partitions, func(name string) bool { return !isOfInternalTopic(name) }))
			h.add(problem.New(kind, "%s partitions: %d, such as %s%s", state, len(partitions), partitions[example], h.causeOfLag(absent)))
		}
	}
	report(problem.UnderMinISR, "under min ISR", h.UnderMinISR)
	report(problem.UnderReplicated, "under-replicated", h.UnderReplicated)
}

// replicatedBrokers is the size from which a cluster is taken to be meant to survive the loss of a broker.
const replicatedBrokers = 3

// checkSingleReplicas warns of the topics that have a partition with one replica.
func (h *Health) checkSingleReplicas(topics []topicMetadata) {
	var names []string
	for _, t := range topics {
		if lowestFactor(t) == 1 {
			names = append(names, text(t.Topic))
		}
	}
	if len(names) > 0 && len(h.Brokers) >= replicatedBrokers {
		slices.Sort(names)
		h.add(problem.New(problem.SingleReplica, "topics with one replica, which the loss of one disk destroys: %s; "+
			"add replicas with klamm topic alter TOPIC --replication-factor 3", grammar.Some(names)))
	}
}

// isOfInternalTopic takes TOPIC-N. Messages prefer other partitions as examples, because users know those.
func isOfInternalTopic(partition string) bool {
	return protocol.IsInternalTopic(partition[:strings.LastIndexByte(partition, '-')])
}

// causeOfLag completes a message if all replicas that are out of sync are on brokers that are down.
// Those have the advice.
func (h *Health) causeOfLag(brokers map[int32]bool) string {
	ids := slices.Sorted(maps.Keys(brokers))
	for _, id := range ids {
		if !slices.ContainsFunc(h.Details, func(p Problem) bool { return p.Kind == problem.BrokerDown && *p.Node == id }) {
			return ""
		}
	}
	if len(ids) == 1 {
		return fmt.Sprintf(", because broker %d is down", ids[0])
	}
	return fmt.Sprintf(", because the brokers %v are down", ids)
}

// missingReplicas returns the replicas that are out of sync, apart from those that a reassignment
// adds. move is zero without one.
func missingReplicas(p kmsg.MetadataResponseTopicPartition, move Reassignment) []int32 {
	missing := idsWithout(p.Replicas, p.ISR)
	if move.From == nil {
		return missing
	}
	return slices.DeleteFunc(missing, func(id int32) bool { return !slices.Contains(move.From, id) })
}

// adviceForOffline names the brokers that a partition without a leader waits for, and the way back.
func (h *Health) adviceForOffline(key topicIndex, p kmsg.MetadataResponseTopicPartition) string {
	away := slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool {
		return !slices.Contains(p.OfflineReplicas, id) && slices.ContainsFunc(h.Brokers, func(b Broker) bool { return b.ID == id && !b.Fenced })
	})
	switch {
	case h.Stale:
		return "; no leader can be elected without an active controller"
	case len(away) == len(p.Replicas):
		return fmt.Sprintf(", which waits for its replicas on brokers %v; bring one back", away)
	case len(away) > 0:
		return fmt.Sprintf(", which waits for its replicas on brokers %v; bring them back, or see what klamm partition recover %s/%d would lose", away, key.topic, key.partition)
	}
	return fmt.Sprintf("; if that lasts, run klamm partition recover %s/%d", key.topic, key.partition)
}
