package role

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/klamm/klamm/api"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/internal/wire/liveness"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/telemetry"
)

// problems lists what is wrong with this broker, for admin clients and the metrics.
func (s *services) problems() []problem.Problem {
	all := slices.Concat(s.lossProblems(), s.metadataProblems(), s.voteProblems(), s.retentionProblems(), s.diskProblems(), s.NodeProblems(), s.limitProblems(),
		s.connectionProblems(), s.overloadProblems(), s.evictionProblems(), s.stateTopics.problems(), s.stateTopics.changeProblems(), s.backupState().problems(),
		s.configProblems(), s.transactions.Service().Problems())
	if hang := s.broker.DiskHang(); hang > 0 {
		// The other checks need locks that the hanging write may hold.
		return append(all, problem.New(problem.DiskHanging, "a write to a log directory of broker %d has hung for %v; check its disks",
			s.Config.Node.ID, hang.Round(time.Second)))
	}
	return slices.Concat(all, s.offlineReplicaProblems(), s.damageProblems(), s.tierState().problems(), s.lostStoreProblems(), s.restoreProblems(), s.mirrorProblems(),
		s.balancer.Problems(), s.strays.problems(), s.stalledTaskProblems(), s.topicLimitProblems())
}

func (s *services) metadataProblems() []problem.Problem {
	// The session timeout may be raised only in the controllers' configuration.
	limit := max(s.Config.Controller.SessionTimeout, 2*s.Config.Broker.HeartbeatInterval)
	if leader, _ := s.Quorum.Leader(); leader != protocol.NoNode && s.broker.ControllerSilence() < limit {
		return nil
	}
	return []problem.Problem{problem.New(problem.MetadataStale,
		"broker %d cannot reach an active controller, so its metadata may be stale; "+
			"if a controller is active, check the broker's network and CPU time, and otherwise start the voters that are down, and check the disks of the others", s.Config.Node.ID)}
}

// voteProblems reports a controller without a vote. Among the observers, it looks like any other broker.
func (s *services) voteProblems() []problem.Problem {
	id, quorum := s.Config.Node.ID, s.Metadata.Replayer.Quorum().Voters
	if !s.Config.Node.IsController || quorum == nil || s.isVoter(id) {
		return nil
	}
	return []problem.Problem{problem.WithoutVote(int32(id), len(quorum.Voters))}
}

// overloadedAfter is longer than an ordinary burst of requests or logins.
const overloadedAfter = 10 * time.Second

func (s *services) overloadProblems() []problem.Problem {
	backlog := s.Turns.Backlog()
	if backlog.Duration < overloadedAfter {
		return nil
	}
	return []problem.Problem{problem.New(problem.Overloaded,
		"broker %d has lacked CPU time for its clients for %v, and %d logins and %d requests wait; give it more CPU time, or limit the clients (docs/operate/runbook.md#the-cluster-is-slow)",
		s.Config.Node.ID, backlog.Duration.Round(time.Second), backlog.Logins, backlog.Requests)}
}

func (s *services) evictionProblems() (all []problem.Problem) {
	id, verdict := s.Config.Node.ID, s.broker.Verdict()
	if verdict.Cause == "" && s.broker.DiskHang() == 0 {
		return nil
	}
	if verdict.Cause != "" {
		all = append(all, problem.New(problem.Evicted, "broker %d is evicted from its partitions (%s); %s", id, verdict.Cause, describeHold(verdict)))
	}
	for _, b := range s.replicas.Backlogs(time.Now()) {
		if b.NeedsLeader {
			all = append(all, problem.New(problem.Evicted,
				"broker %d keeps leading %s, because brokers %v lack up to %d of its acknowledged records; "+
					"repair its network or disk so that they catch up, or stop it, which loses those records (docs/operate/runbook.md#an-evicted-broker)",
				id, b.TopicPartition(), b.Behind, b.Records).OfTopic(b.Topic))
		}
	}
	return all
}

// describeHold says when a broker's eviction ends.
func describeHold(v liveness.Verdict) string {
	const ifMistaken = "; if it is a mistake, klamm config set brokers " + config.EvictionsSuspendedKey + "=true ends it"
	hold := max(v.Hold.Round(time.Second), time.Second)
	switch {
	case v.Hold == 0: // The active controller runs an earlier release.
		return "it returns by itself once the cause has ended"
	case v.CauseLasts:
		return fmt.Sprintf("repair the cause, and the eviction ends %v later", hold) + ifMistaken
	default:
		return fmt.Sprintf("the cause has ended, and the eviction ends in %v", hold) + ifMistaken
	}
}

func (s *services) diskProblems() (all []problem.Problem) {
	id := int32(s.Config.Node.ID)
	for _, dir := range s.LogDirs() {
		switch space := dir.SpaceStatus(); {
		case dir.Err() != nil:
			all = append(all, problem.OfflineDir(id, dir.Path(), dir.Err()))
		case space.Full:
			all = append(all, problem.New(problem.DiskFull,
				"log directory %s of broker %d is full and refuses writes, with %d of %d bytes free; delete topics, lower their retention, or enlarge the volume (docs/operate/runbook.md#a-full-disk)",
				dir.Path(), id, space.FreeBytes, space.TotalBytes))
		case space.Short:
			all = append(all, problem.ShortDir(id, dir.Path(), space.TotalBytes, space.FreeBytes))
		}
	}
	return all
}

func (s *services) offlineReplicaProblems() (all []problem.Problem) {
	for _, r := range s.replicas.OfflineReplicas() {
		all = append(all, problem.New(problem.ReplicaOffline, "the replica of %s on broker %d is offline: %v", r.TopicPartition, s.Config.Node.ID, r.Err).OfTopic(r.Topic))
	}
	return all
}

func (s *services) damageProblems() (all []problem.Problem) {
	if len(s.store.DamagedLogs()) == 0 {
		return nil
	}
	for tp, log := range s.store.Logs() {
		damage := log.Damage()
		if i := slices.IndexFunc(damage, func(r storage.DamagedRange) bool { return !r.Suspected }); i >= 0 {
			all = append(all, problem.New(problem.ReplicaDamaged,
				"offsets %d to %d of %s are unreadable on broker %d; it repairs them once a replica that has them is running and its disk has room for two segments; if no replica has them, give them up with klamm partition discard-damage %s/%d (docs/operate/runbook.md#damaged-records)",
				damage[i].From, damage[i].To-1, tp, s.Config.Node.ID, tp.Topic, tp.Partition).OfTopic(tp.Topic))
		}
	}
	return all
}

// controllerReportTimeout bounds the request to one controller.
const controllerReportTimeout = 2 * time.Second

// controllerProblems collects the problems of those given controllers that are registered. A broker
// relays them, because admin clients often cannot reach a controller listener.
func (s *services) controllerProblems(ctx context.Context, ids []int32) []problem.Problem {
	ctx, cancel := context.WithTimeout(ctx, controllerReportTimeout)
	defer cancel()
	registered := slices.Collect(s.Metadata.Replayer.Image().Controllers())
	found := make([][]problem.Problem, len(registered))
	var group sync.WaitGroup
	for i, c := range registered {
		endpoint, _ := api.Endpoint(c.Endpoints, s.ControllerListener())
		addr, ok := s.Quorum.Address(c.ID)
		if !ok {
			addr = endpoint.Address()
		}
		if slices.Contains(ids, int32(c.ID)) {
			group.Go(func() {
				var err error
				if found[i], err = s.problemsOfController(ctx, c.ID, addr); err != nil {
					found[i] = []problem.Problem{problem.New(problem.NotChecked, "the disk of controller %d: broker %d cannot ask it: %v", c.ID, s.Config.Node.ID, err).OnNode(int32(c.ID))}
				}
			})
		}
	}
	group.Wait()
	return slices.Concat(found...)
}

// problemsOfController returns no problems for Kafka's controllers and those of earlier releases.
func (s *services) problemsOfController(ctx context.Context, id protocol.NodeID, addr string) ([]problem.Problem, error) {
	conn, err := s.Quorum.Connector(client.Config{ClientID: s.BrokerClientID()})(ctx, id, addr)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	req := host.DescribeControllers()
	problem.ControllerCall.Ask(req, problem.Question{})
	resp, err := req.RequestWith(ctx, conn)
	if err != nil {
		return nil, err
	}
	if code := protocol.Error(resp.ErrorCode); code != protocol.None {
		return nil, code
	}
	report, err := problem.ControllerCall.ReadIfAny(resp)
	if report == nil {
		return nil, err
	}
	return report.Problems, nil
}

var (
	dirFull    = host.Gauge("klamm_log_directory_full", "1 for a log directory that refuses writes for lack of space.")
	dirRefused = host.Counter("klamm_log_directory_refused_writes_total", "Writes that a log directory has refused for lack of space.")

	diskDelay = host.Gauge("klamm_disk_delay_seconds", "Age of the oldest pending write; the 90th percentile of the last 20 s.")
	cpuDelay  = host.Gauge("klamm_cpu_delay_seconds", "Lateness of the broker's timers; the 90th percentile of the last 20 s.")
	peerDelay = host.Gauge("klamm_peer_delay_seconds", "Round-trip time of the pings to a peer, or its silence; the 90th percentile of the last 80 pings.")
)

func (s *services) emitProblems(emit telemetry.Emit) {
	host.EmitProblems(emit, s.problems(), problem.DiskHanging)
}

// emitDisks takes no lock that a write holds. emitProblems can block in a hang that the broker has not noticed yet.
func (s *services) emitDisks(emit telemetry.Emit) {
	host.EmitProblemCount(emit, problem.DiskHanging, host.OneIf(s.broker.DiskHang() > 0))
	delays := s.broker.Delays()
	emit(diskDelay, delays.Disk.Seconds())
	emit(cpuDelay, delays.CPU.Seconds())
	for peer, delay := range delays.Peers {
		emit(peerDelay, delay.Seconds(), "peer", strconv.Itoa(int(peer)))
	}
	for _, dir := range s.LogDirs() {
		space := dir.SpaceStatus()
		if space.TotalBytes > 0 && dir.Err() == nil {
			emit(host.DirSize, float64(space.TotalBytes), "logDirectory", dir.Path())
			emit(host.DirFree, float64(space.FreeBytes), "logDirectory", dir.Path())
		}
		emit(dirFull, host.OneIf(space.Full), "logDirectory", dir.Path())
		emit(dirRefused, float64(space.RefusedWrites), "logDirectory", dir.Path())
	}
}
