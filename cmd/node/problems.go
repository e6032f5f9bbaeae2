package node

import (
	"slices"
	"time"

	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/telemetry"
)

// problems lists what is wrong with this broker, for admin clients and the metrics.
func (h *brokerHalf) problems() []problem.Problem {
	all := slices.Concat(h.lossProblems(), h.metadataProblems(), h.diskProblems(), h.n.metadataVolumeProblems(), h.limitProblems())
	if hang := h.broker.DiskHang(); hang > 0 {
		// The other checks need locks that the hanging write may hold.
		return append(all, problem.New(problem.DiskHanging, "a write to a log directory of broker %d has hung for %v; check its disks",
			h.n.cfg.Node.ID, hang.Round(time.Second)))
	}
	return slices.Concat(all, h.offlineReplicaProblems(), h.damageProblems())
}

func (h *brokerHalf) lossProblems() (all []problem.Problem) {
	for _, loss := range h.replicas.Losses() {
		all = append(all, problem.New(problem.RecordsLost,
			"on broker %d, %s; see klamm partition losses, and accept it with klamm partition acknowledge %s/%d",
			h.n.cfg.Node.ID, loss, loss.Topic, loss.Partition).OfTopic(loss.Topic))
	}
	return all
}

func (h *brokerHalf) metadataProblems() []problem.Problem {
	// The session timeout may be raised only in the controllers' configuration.
	limit := max(h.n.cfg.Controller.SessionTimeout, 2*h.n.cfg.Broker.HeartbeatInterval)
	if leader, _ := h.n.gauges.leadership(); leader != protocol.NoNode && h.broker.ControllerSilence() < limit {
		return nil
	}
	return []problem.Problem{problem.New(problem.MetadataStale,
		"broker %d cannot reach an active controller, so its metadata may be stale; check that a majority of the voters is running and reachable from it", h.n.cfg.Node.ID)}
}

// limitProblems lists the limits that are filled by state which the broker must not evict.
func (h *brokerHalf) limitProblems() (all []problem.Problem) {
	shareState, sharePartitions := h.shares.Memory()
	producers := problem.Usage{Used: int64(h.store.ProducerStates()), Limit: int64(h.n.budget.ProducerStates)}
	producers.Reached = producers.Used >= producers.Limit
	for _, limit := range []struct {
		problem.Usage
		what, unit, remedy string
	}{
		{h.groups.Memory(), "groups and their offsets", "bytes", "delete unused groups, lower offsets.retention.minutes"},
		{h.transactions.Memory(), "transactions", "bytes", "end open transactions"},
		{shareState, "the state of share groups", "bytes", "delete unused share groups"},
		{sharePartitions, "share partitions", "bytes", "spread the leaders over more brokers"},
		{producers, "producer states", "states", "reuse producers"},
	} {
		if limit.Reached {
			all = append(all, problem.New(problem.LimitReached,
				"broker %d refuses clients at its limit for %s, with %d of %d %s in use; %s, or give the broker more memory (docs/limits.md)",
				h.n.cfg.Node.ID, limit.what, limit.Used, limit.Limit, limit.unit, limit.remedy))
		}
	}
	return all
}

func (h *brokerHalf) diskProblems() (all []problem.Problem) {
	id := int32(h.n.cfg.Node.ID)
	for _, dir := range h.n.logDirs() {
		switch space := dir.SpaceStatus(); {
		case dir.Err() != nil:
			all = append(all, problem.OfflineDir(id, dir.Path(), dir.Err()))
		case space.Full:
			all = append(all, problem.New(problem.DiskFull,
				"log directory %s of broker %d is full and refuses writes, with %d of %d bytes free; delete topics, lower their retention, or enlarge the volume (docs/disks.md)",
				dir.Path(), id, space.FreeBytes, space.TotalBytes))
		case space.Short:
			all = append(all, problem.ShortDir(id, dir.Path(), space.TotalBytes, space.FreeBytes))
		}
	}
	return all
}

func (h *brokerHalf) offlineReplicaProblems() (all []problem.Problem) {
	for _, r := range h.replicas.OfflineReplicas() {
		all = append(all, problem.New(problem.ReplicaOffline, "the replica of %s on broker %d is offline: %v", r.TopicPartition, h.n.cfg.Node.ID, r.Err).OfTopic(r.Topic))
	}
	return all
}

func (h *brokerHalf) damageProblems() (all []problem.Problem) {
	if len(h.store.DamagedLogs()) == 0 {
		return nil
	}
	for tp, log := range h.store.Logs() {
		damage := log.Damage()
		if i := slices.IndexFunc(damage, func(r storage.DamagedRange) bool { return !r.Suspected }); i >= 0 {
			all = append(all, problem.New(problem.ReplicaDamaged,
				"offsets %d to %d of %s are unreadable on broker %d; it repairs them once a replica that has them is running and its disk has room for two segments (docs/disks.md)",
				damage[i].From, damage[i].To-1, tp, h.n.cfg.Node.ID).OfTopic(tp.Topic))
		}
	}
	return all
}

var (
	problemCount = gaugeOf("klamm_problems", "Problems of a kind that this node reports to klamm cluster health.")
	dirSize      = gaugeOf("klamm_log_directory_size_bytes", "Size of a log directory's volume.")
	dirFree      = gaugeOf("klamm_log_directory_free_bytes", "Free bytes on a log directory's volume.")
	dirFull      = gaugeOf("klamm_log_directory_full", "1 for a log directory that refuses writes for lack of space.")
	dirRefused   = counterOf("klamm_log_directory_refused_writes_total", "Writes that a log directory has refused for lack of space.")
)

func (g *gauges) registerProblems(m *telemetry.Metrics) {
	m.Collect(func(emit telemetry.Emit) {
		n := g.readiness.n
		if v := n.metadataVolume.Load(); v != nil {
			emit(dirSize, float64(v.total), "logDirectory", n.cfg.Dirs.Metadata)
			emit(dirFree, float64(v.free), "logDirectory", n.cfg.Dirs.Metadata)
		}
		switch h := g.half.Load(); {
		case h != nil:
			emitProblems(emit, h.problems())
			h.emitSpace(emit)
		case !n.cfg.Node.IsBroker:
			emitProblems(emit, n.metadataVolumeProblems())
		}
	}, problemCount, dirSize, dirFree, dirFull, dirRefused)
}

func emitProblems(emit telemetry.Emit, problems []problem.Problem) {
	counts := make(map[problem.Kind]float64)
	for _, p := range problems {
		counts[p.Kind]++
	}
	for _, kind := range problem.BrokerKinds() {
		emit(problemCount, counts[kind], "kind", string(kind), "severity", string(kind.Severity()))
	}
}

func (h *brokerHalf) emitSpace(emit telemetry.Emit) {
	for _, dir := range h.n.logDirs() {
		space := dir.SpaceStatus()
		if space.TotalBytes > 0 && dir.Err() == nil {
			emit(dirSize, float64(space.TotalBytes), "logDirectory", dir.Path())
			emit(dirFree, float64(space.FreeBytes), "logDirectory", dir.Path())
		}
		emit(dirFull, oneIf(space.Full), "logDirectory", dir.Path())
		emit(dirRefused, float64(space.RefusedWrites), "logDirectory", dir.Path())
	}
}
