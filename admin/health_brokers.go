package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin/internal/ask"
	"github.com/klamm/klamm/internal/base/system"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
	"github.com/klamm/klamm/storage"
)

// fencedProbeTimeout is shorter than the wait for other brokers, because a fenced broker is probably down.
const fencedProbeTimeout = time.Second

// probeRequest is what each broker is asked.
type probeRequest struct {
	question problem.Question
	// needsLogDirs asks a broker that gives no report for its log directories.
	needsLogDirs bool
}

// probe is what one broker says about itself.
type probe struct {
	err    error           // it did not respond
	report *problem.Report // nil from Kafka, from earlier releases, and without Describe on the cluster
	// dirs stand in for a missing report.
	dirs    []kmsg.DescribeLogDirsResponseDir
	dirsErr error
}

// isStalled reports whether the broker's address has accepted the connection, but nothing has responded in time.
func (p probe) isStalled() bool {
	failed, isNetwork := errors.AsType[*net.OpError](p.err)
	return (!isNetwork || failed.Op != "dial") && (errors.Is(p.err, context.DeadlineExceeded) || errors.Is(p.err, os.ErrDeadlineExceeded))
}

// wasClosed reports whether the broker has closed the connection instead of responding.
func (p probe) wasClosed() bool {
	return errors.Is(p.err, io.EOF) || errors.Is(p.err, io.ErrUnexpectedEOF) || errors.Is(p.err, system.ErrConnectionReset)
}

// hasProblem reports whether the broker has responded with a problem of a kind.
func (p probe) hasProblem(kind problem.Kind) bool {
	return p.report != nil && slices.ContainsFunc(p.report.Problems, func(own Problem) bool { return own.Kind == kind })
}

func (p probe) hasSlowDisk() bool {
	return p.hasProblem(problem.DiskHanging) || (p.report != nil && p.report.Delays.Disk >= slowDisk)
}

// probeBrokers asks each broker at its own address, because stale metadata lists dead brokers as running.
func (c *Client) probeBrokers(ctx context.Context, cluster string, brokers []Broker, req probeRequest) map[int32]probe {
	probes, _ := ask.Each(brokers, func(b Broker) (probe, error) {
		p := c.probeBroker(ctx, cluster, b, req)
		// A broker closes all connections when it notices a hang, which may have held up its report.
		if p.wasClosed() {
			p = c.probeBroker(ctx, cluster, b, req)
		}
		return p, nil
	})
	byID := make(map[int32]probe)
	for i, b := range brokers {
		byID[b.ID] = probes[i]
	}
	return byID
}

func (c *Client) probeBroker(ctx context.Context, cluster string, b Broker, req probeRequest) probe {
	timeout := brokerTimeout
	if b.Fenced {
		timeout = fencedProbeTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c.silences.await(b.Address)
	conn, err := client.Dial(ctx, b.Address, c.connection)
	if err != nil {
		return probe{err: err}
	}
	c.silences.end(b.Address)
	defer conn.Close()
	var p probe
	var own string
	switch p.report, own, p.err = askReport(ctx, conn, req.question); {
	case p.err != nil:
	case own != cluster:
		return probe{err: fmt.Errorf("the address leads to cluster %s", own)}
	case p.report == nil && req.needsLogDirs:
		p.dirs, p.dirsErr = describeLogDirs(ctx, conn)
	case p.report != nil && p.report.Broker != b.ID:
		return probe{err: fmt.Errorf("the address leads to broker %d", p.report.Broker)}
	}
	return p
}

// askReport returns a broker's report, which is nil if it gives none, and its cluster ID.
func askReport(ctx context.Context, broker kmsg.Requestor, q problem.Question) (*problem.Report, string, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	problem.Call.Ask(req, q)
	resp, err := req.RequestWith(ctx, broker)
	if err == nil {
		err = refusal(protocol.Error(resp.ErrorCode), resp.ErrorMessage)
	}
	if err != nil {
		return nil, "", err
	}
	report, err := problem.Call.ReadIfAny(resp)
	return report, resp.ClusterID, err
}

func describeLogDirs(ctx context.Context, broker kmsg.Requestor) ([]kmsg.DescribeLogDirsResponseDir, error) {
	resp, err := kmsg.NewPtrDescribeLogDirsRequest().RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	return resp.Dirs, refusal(protocol.Error(resp.ErrorCode), nil)
}

// hiddenTopics counts the topics in the log directories that the principal may not describe.
func (c *Client) hiddenTopics(ctx context.Context, dirs []kmsg.DescribeLogDirsResponseDir, visible []topicMetadata) (count int, err error) {
	missing := make(map[string]bool)
	for _, dir := range dirs {
		for _, t := range dir.Topics {
			missing[t.Topic] = true
		}
	}
	for _, t := range visible {
		delete(missing, text(t.Topic))
	}
	if len(missing) == 0 {
		return 0, nil
	}
	resp, err := c.metadata(ctx, slices.Collect(maps.Keys(missing))...)
	if err != nil {
		return 0, err
	}
	for _, t := range resp.Topics { // the others were just created or deleted
		count += boolInt(protocol.Error(t.ErrorCode) == protocol.ErrTopicAuthorizationFailed)
	}
	return count, nil
}

// disksForAdvice reads what decides whether a broker that is down can be decommissioned. It returns
// nil if none is down, or if the disks are unknown.
func (h *Health) disksForAdvice(ctx context.Context, c *Client, probes map[int32]probe) *disks {
	if h.Stale || !slices.ContainsFunc(h.Brokers, func(b Broker) bool { return b.Fenced }) ||
		slices.ContainsFunc(h.Brokers, func(b Broker) bool { return !b.Fenced && probes[b.ID].err != nil }) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	d, err := c.readDisks(ctx, h.Brokers)
	if err != nil {
		return nil
	}
	return &d
}

// checkBrokers also finds the brokers that only partitions still name.
func (h *Health) checkBrokers(topics []topicMetadata, moving map[topicIndex]Reassignment, probes map[int32]probe, d *disks) {
	// The layout is as a decommission would see it. It is costly, and needed only if a broker is down.
	target := sync.OnceValue(func() *layout {
		l := &layout{brokers: h.Brokers, moving: moving}
		l.partitions, l.leaders = partitionsOf(&kmsg.MetadataResponse{Topics: topics}, moving)
		return l
	})
	named := make(map[int32]bool)
	for _, t := range topics {
		for _, p := range t.Partitions {
			for _, id := range p.Replicas {
				named[id] = true
			}
		}
	}
	for _, b := range withUnregistered(h.Brokers, named) {
		switch p := probes[b.ID]; {
		case b.Fenced && p.report != nil:
			h.add(problem.New(problem.BrokerFenced, "broker %d is running, but fenced; %s", b.ID, h.adviceForFenced(b.ID, p)).OnNode(b.ID))
		case b.Fenced && p.isStalled():
			h.add(problem.New(problem.BrokerFenced,
				"broker %d is fenced, and does not respond although %s accepts connections; check whether it is frozen, or lacks CPU time or memory", b.ID, b.Address).OnNode(b.ID))
		case b.Fenced:
			isVoter := h.Quorum != nil && h.Quorum.IsVoter(b.ID)
			h.add(problem.New(problem.BrokerDown, "broker %d is down; %s", b.ID, target().adviceForDown(b.ID, !h.Stale, isVoter, d)).OnNode(b.ID))
		case p.err != nil:
			h.addUnreachable(b, p)
		}
	}
}

// adviceForFenced takes the probe of a fenced broker that has responded with a report.
func (h *Health) adviceForFenced(id int32, p probe) string {
	const general = "check its disks, and that it can reach the controllers"
	if h.Quorum == nil || h.Quorum.Leader == id || p.hasSlowDisk() || p.report.Delays.CPU >= slowCPU {
		return general
	}
	controller, delays := h.Quorum.Leader, p.report.Delays
	var slowPeers []int32
	for _, peer := range slices.Sorted(maps.Keys(delays.Peers)) {
		if delays.Peers[peer] >= max(slowLink, wakeupsPerPing*delays.CPU) {
			slowPeers = append(slowPeers, peer)
		}
	}
	switch {
	case !p.hasProblem(problem.MetadataStale) && !slices.Contains(slowPeers, controller):
		return general
	case len(idsWithout(slowPeers, []int32{controller})) > 0:
		return fmt.Sprintf("it has no working link to the active controller on node %d, and its pings to brokers %v are slow or lost; check its network", controller, slowPeers)
	}
	return fmt.Sprintf("it has no working link to the active controller on node %d; check the link between nodes %d and %[1]d", controller, id)
}

// addUnreachable reports an unfenced broker that has not responded.
func (h *Health) addUnreachable(b Broker, p probe) {
	h.Unreachable = append(h.Unreachable, b.ID)
	advice, help := "; check that it is running, and can be reached from here", problem.BrokerUnreachable.Help()
	switch failed, isNetwork := errors.AsType[*net.OpError](p.err); {
	case h.Stale: // the entry of the quorum has the advice
		advice = ""
	case p.isStalled():
		advice = "; it accepts connections, so it may be overloaded, as in a login storm, or frozen; check its CPU time, and do not restart it if it is busy"
		help = problem.Overloaded.Help()
	case p.wasClosed(), isNetwork && failed.Timeout(): // A listener whose queue is full drops new connections.
		advice += "; if so, it may be overloaded, as in a login storm"
	}
	h.addWithHelp(problem.New(problem.BrokerUnreachable, "broker %d does not respond at %s: %v%s", b.ID, b.Address, p.err, advice).OnNode(b.ID), help)
}

// adviceForDown says what can be done about a broker that is down. It offers a decommission only
// if that would be planned, as far as d tells, which may be nil.
func (l *layout) adviceForDown(id int32, hasController, isVoter bool, d *disks) string {
	if !hasController {
		return "start it"
	}
	replaceable := true
	for _, p := range l.partitions {
		if !slices.Contains(p.Replicas, id) {
			continue
		}
		if l.leaders[topicIndex{p.Topic, p.Index}] < 0 {
			return "start it, because partitions without a leader may need its records"
		}
		replaceable = replaceable && slices.ContainsFunc(l.brokers, func(b Broker) bool { return !b.Fenced && !slices.Contains(p.Replicas, b.ID) })
	}
	if isVoter {
		return replaceAdvice
	}
	if !replaceable {
		return replaceAdvice + "; the other brokers are too few to take its replicas"
	}
	if d != nil {
		if _, err := (&survey{layout: l, disks: *d}).drain([]int32{id}); err != nil {
			return fmt.Sprint("start it; it cannot be decommissioned yet, because ", err)
		}
	}
	return fmt.Sprintf("start it, or remove it with klamm broker decommission %d", id)
}

// addReports adds the problems that the brokers know of, and says what the principal cannot see.
func (h *Health) addReports(ctx context.Context, c *Client, topics []topicMetadata, probes map[int32]probe) {
	var (
		hidden, impaired int
		dirs             []kmsg.DescribeLogDirsResponseDir
		denied           error
	)
	for _, b := range h.Brokers {
		switch p := probes[b.ID]; {
		case p.report != nil:
			for _, reported := range p.report.Problems {
				if reported.Kind != problem.MetadataStale || !h.Stale { // otherwise it is listed already
					h.add(reported)
				}
			}
			if backup := p.report.Backup; backup != nil && (h.Backup == nil || backup.AtomicMs > h.Backup.AtomicMs) {
				h.Backup = backup
			}
			hidden, impaired = max(hidden, p.report.HiddenTopics), max(impaired, p.report.HiddenImpaired)
		case b.Fenced || p.err != nil:
		case isDenial(p.dirsErr):
			denied = p.dirsErr
		case p.dirsErr != nil:
			h.failed(fmt.Sprintf("log directories of broker %d", b.ID), p.dirsErr)
		default:
			h.checkLogDirs(b.ID, p.dirs)
			dirs = append(dirs, p.dirs...)
		}
	}
	if denied != nil {
		h.failed("disks, lost records, and topics that this principal may not describe", denied)
	}
	inDirs, err := c.hiddenTopics(ctx, dirs, topics)
	if err != nil {
		h.failed("topics that this principal may not describe", err)
	}
	if hidden = max(hidden, inDirs); hidden > 0 {
		h.add(problem.New(problem.NotChecked, "topics that this principal may not describe: %d", hidden))
	}
	if impaired > 0 {
		h.add(problem.New(problem.HiddenImpaired,
			"offline or under-replicated partitions in topics that this principal may not describe: %d; repeat the check with Describe on all topics", impaired))
	}
}

// checkControllers adds the problems of the running voters that are no brokers. A broker fetches them.
func (h *Health) checkControllers(ctx context.Context, c *Client, probes map[int32]probe) {
	relay := slices.IndexFunc(h.Brokers, func(b Broker) bool { return !b.Fenced && probes[b.ID].report != nil })
	if h.Quorum == nil || relay < 0 {
		return
	}
	var q problem.Question
	for _, v := range h.Quorum.Voters {
		if _, isBroker := probes[v.Node]; !isBroker && !h.Quorum.lags(v) {
			q.Controllers = append(q.Controllers, v.Node)
		}
	}
	if len(q.Controllers) == 0 {
		return
	}
	report, _, err := askReport(ctx, c.broker(h.Brokers[relay].ID), q)
	if err != nil {
		h.failed("disks of the controllers", err)
	} else if report != nil {
		for _, p := range report.Problems {
			h.add(p)
		}
	}
}

// checkLogDirs finds what it can about the disks of a broker that gives no report.
func (h *Health) checkLogDirs(broker int32, dirs []kmsg.DescribeLogDirsResponseDir) {
	for _, dir := range dirs {
		switch total, free := dir.TotalBytes, dir.UsableBytes; {
		case dir.ErrorCode != 0:
			h.add(problem.OfflineDir(broker, dir.Dir, protocol.Error(dir.ErrorCode)))
		case total <= 0:
		case !storage.HasSpace(total, free):
			h.add(problem.New(problem.DiskFull, "log directory %s of broker %d is almost full, with %d of %d bytes free; delete topics, lower their retention, or enlarge the volume",
				dir.Dir, broker, free, total).OnNode(broker))
		case free < total/8:
			h.add(problem.ShortDir(broker, dir.Dir, total, free))
		}
	}
}

// MetadataIsStale reports whether a broker says that it cannot reach an active controller. What
// it then lists of brokers, leaders and ISRs may be out of date. It asks the broker that has served
// this client's last such listing. Kafka's brokers do not tell.
func (c *Client) MetadataIsStale(ctx context.Context) (bool, error) {
	return call(ctx, c, func(ctx context.Context) (bool, error) {
		var from kmsg.Requestor = anyBroker{c}
		if source := c.source.Load(); source != nil {
			from = *source
		}
		return saysStale(ctx, from)
	})
}

func saysStale(ctx context.Context, broker kmsg.Requestor) (bool, error) {
	report, _, err := askReport(ctx, broker, problem.Question{})
	return probe{report: report}.hasProblem(problem.MetadataStale), err
}
