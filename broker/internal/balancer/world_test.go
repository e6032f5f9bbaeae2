package balancer

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/controller/decide"
	"github.com/klamm/klamm/internal/cluster/balance"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/internal/cluster/ownfeature"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

const (
	gib      = 1 << 30
	interval = 30 * time.Second
	delay    = 30 * time.Minute
)

// fataler is *testing.T or *rapid.T.
type fataler interface {
	imagetest.T
	Fatalf(format string, args ...any)
}

// world is a planner, the controller's real decisions, and brokers that have only sizes.
type world struct {
	t       fataler
	img     *metadata.Image
	epoch   protocol.ControllerEpoch
	now     time.Time
	service *Service

	sizes map[protocol.TopicPartition]int64
	// capacity is 1,000 GiB unless it is set.
	capacity      map[protocol.NodeID]int64
	silent        map[protocol.NodeID]bool
	damaged, lost map[protocol.TopicPartition]bool
	// dirs replaces the one log directory of a broker. Their free space is that without the replicas.
	dirs map[protocol.NodeID][]balance.Disk
	// located holds the index of each replica's log directory.
	located map[replicaName]int
	// noise is added to a reported size, if it is set.
	noise func(size int64) int64
	// othersSawOperator is when the brokers that do not plan have last seen an operator reassign, or zero.
	othersSawOperator time.Time
	// frozen keeps new replicas from catching up.
	frozen bool
	// causes are those of the changes that the balancer has made, and copied the bytes of its moves.
	causes []string
	copied int64
}

// newWorld has a broker for each rack, with IDs from 1.
func newWorld(t fataler, mode balancerstate.Mode, racks ...string) *world {
	w := &world{
		t: t, img: metadata.Empty(), epoch: 1, now: time.Unix(1_800_000_000, 0),
		sizes: map[protocol.TopicPartition]int64{}, capacity: map[protocol.NodeID]int64{}, silent: map[protocol.NodeID]bool{},
		damaged: map[protocol.TopicPartition]bool{}, lost: map[protocol.TopicPartition]bool{},
	}
	w.dirs, w.located = map[protocol.NodeID][]balance.Disk{}, map[replicaName]int{}
	w.service = New(Config{Controller: w}, zerolog.Nop())
	w.apply(decide.DefaultFeatures()...)
	for i, rack := range racks {
		w.join(protocol.NodeID(i+1), rack)
	}
	w.set(config.BalancerModeKey, string(mode))
	return w
}

func (w *world) apply(records ...record.Record) {
	w.t.Helper()
	delta := imagetest.Delta(w.t, w.img, records...)
	w.img = delta.Apply(w.img.Offset()+1, w.epoch, 0)
	w.service.history.apply(delta, w.img, w.now)
}

// join starts a broker, or starts it again.
func (w *world) join(id protocol.NodeID, rack string) {
	w.apply(&record.RegisterBroker{BrokerID: id, BrokerEpoch: protocol.BrokerEpoch(w.img.Offset() + 1), Rack: &rack, Features: []record.FeatureRange{ownfeature.Cluster.Range()}})
}

func (w *world) fence(ids ...protocol.NodeID) {
	for _, id := range ids {
		records, _ := decide.Fence(w.img, id, "test", decide.Env{MaxPartitions: 1 << 20}, nil)
		w.apply(records...)
	}
}

// electController ends a time without an active controller.
func (w *world) electController() {
	w.epoch++
	w.apply()
}

func (w *world) set(key, value string) {
	w.t.Helper()
	records, resp := decide.IncrementalAlterConfigs(w.img, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}},
	}}}, decide.Env{})
	if resp.Resources[0].ErrorCode != 0 {
		w.t.Fatalf("set %s: %s", key, *resp.Resources[0].ErrorMessage)
	}
	w.apply(records...)
}

// create adds a topic with a partition of that size for each list of replicas.
func (w *world) create(topic string, size int64, partitions ...[]protocol.NodeID) {
	var id protocol.UUID
	copy(id[:], topic+"................")
	records := []record.Record{&record.Topic{Name: topic, TopicID: id}}
	for i, replicas := range partitions {
		w.sizes[protocol.TopicPartition{Topic: topic, Partition: int32(i)}] = size
		records = append(records, &record.Partition{
			PartitionID: int32(i), TopicID: id, Replicas: replicas, ISR: replicas, Leader: replicas[0], Directories: make([]protocol.UUID, len(replicas)),
		})
	}
	w.apply(records...)
}

func on(ids ...protocol.NodeID) []protocol.NodeID { return ids }

// spread returns partitions with three replicas, in turn on the first brokers.
func spread(partitions, brokers int) (all [][]protocol.NodeID) {
	for i := range partitions {
		all = append(all, on(protocol.NodeID(i%brokers+1), protocol.NodeID((i+1)%brokers+1), protocol.NodeID((i+2)%brokers+1)))
	}
	return all
}

func (w *world) partitions() (all []partition) {
	return slices.Collect((&pass{view: view{img: w.img}}).partitions)
}

func (w *world) partition(topic string, index int32) partition {
	t, _ := w.img.Topic(topic)
	p, _ := t.Partition(index)
	return partition{t, p}
}

// Do is the controller. It checks the invariants that concern one step.
func (w *world) Do(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	records, resp := decide.AlterPartitionReassignments(w.img, req.(*kmsg.AlterPartitionAssignmentsRequest), decide.Env{})
	before := w.img
	w.apply(records...)
	for _, rec := range records {
		change, ok := rec.(*record.PartitionChange)
		if !ok {
			continue
		}
		w.causes = append(w.causes, change.Cause)
		t, _ := before.TopicByID(change.TopicID)
		was, _ := t.Partition(change.PartitionID)
		now := w.partition(t.Name, change.PartitionID)
		if len(now.ISR) < len(was.ISR) || len(now.Replicas)-len(now.AddingReplicas) != len(was.Replicas)-len(was.AddingReplicas) {
			w.t.Fatalf("%s has changed %+v to %+v", change.Cause, was, now.Partition)
		}
		w.copied += int64(len(clusterstate.Without(now.Replicas, was.Replicas...))) * w.sizes[now.name()]
	}
	return resp, nil
}

// reassign is an operator's request. No replicas cancel a reassignment.
func (w *world) reassign(topic string, index int32, replicas ...int32) {
	w.t.Helper()
	records, resp := decide.AlterPartitionReassignments(w.img, &kmsg.AlterPartitionAssignmentsRequest{Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{
		Topic: topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: index, Replicas: replicas}},
	}}}, decide.Env{})
	if code := resp.Topics[0].Partitions[0].ErrorCode; code != 0 {
		w.t.Fatalf("reassign: %v", protocol.Error(code))
	}
	w.apply(records...)
}

func (w *world) used(id protocol.NodeID) (bytes int64) {
	for t, p := range w.img.PartitionsOn(id) {
		if !slices.Contains(p.AddingReplicas, id) || slices.Contains(p.ISR, id) {
			bytes += w.sizes[partition{t, p}.name()]
		}
	}
	return bytes
}

func (w *world) total(id protocol.NodeID) int64 {
	if total, ok := w.capacity[id]; ok {
		return total
	}
	return 1000 * gib
}

func (w *world) survey(withSizes bool) *survey {
	s := newSurvey(withSizes)
	s.damaged, s.lost = w.damaged, w.lost
	if !w.othersSawOperator.IsZero() {
		s.sinceOperator = []time.Duration{w.now.Sub(w.othersSawOperator)}
	}
	for b := range w.img.Brokers() {
		if b.Fenced {
			continue
		}
		if w.silent[b.ID] {
			s.failures[b.ID] = context.DeadlineExceeded
			continue
		}
		s.brokers[b.ID] = w.disksOf(b.ID, withSizes)
	}
	return s
}

func (w *world) disksOf(id protocol.NodeID, withSizes bool) *disks {
	dirs := slices.Clone(w.dirs[id])
	if dirs == nil {
		dirs = []balance.Disk{{Path: "/data", TotalBytes: w.total(id), FreeBytes: w.total(id)}}
	}
	d := &disks{online: dirs, open: dirs, logs: map[protocol.TopicPartition]storedLog{}}
	for t, p := range w.img.PartitionsOn(id) {
		part := partition{t, p}
		log := storedLog{dir: w.located[part.replica(id)]}
		if !slices.Contains(p.AddingReplicas, id) || slices.Contains(p.ISR, id) {
			log.bytes = w.sizes[part.name()]
		}
		dirs[log.dir].FreeBytes = max(0, dirs[log.dir].FreeBytes-log.bytes)
		dirs[log.dir].Logs++
		if w.noise != nil {
			log.bytes += w.noise(log.bytes)
		}
		if withSizes {
			d.logs[part.name()] = log
		}
	}
	return d
}

// mount gives a broker log directories of 100 GiB with so many GiB free.
func (w *world) mount(id protocol.NodeID, free ...int64) {
	w.dirs[id] = nil
	for i, n := range free {
		w.dirs[id] = append(w.dirs[id], balance.Disk{Path: fmt.Sprint("/data", i), TotalBytes: 100 * gib, FreeBytes: n * gib})
	}
}

// withdraw marks a follower as withdrawn from elections, and sets the ISR.
func (w *world) withdraw(p partition, id protocol.NodeID, isr ...protocol.NodeID) {
	change := record.NewPartitionChange(p.topic.ID, p.ID)
	change.ISR, change.Directories = isr, slices.Clone(p.Directories)
	change.Directories[slices.Index(p.Replicas, id)] = protocol.LostDir
	w.apply(change)
}

// catchUp adds those of the given replicas that run to the ISR.
func (w *world) catchUp(p partition, ids ...protocol.NodeID) {
	w.t.Helper()
	ids = slices.DeleteFunc(clusterstate.Without(ids, p.ISR...), func(id protocol.NodeID) bool { return balancerstate.IsDown(w.img, p.Partition, id) })
	if len(ids) == 0 || p.Leader == protocol.NoNode {
		return
	}
	leader, _ := w.img.Broker(p.Leader)
	records, _, err := decide.AlterPartition(w.img, &kmsg.AlterPartitionRequest{
		Version: 2, BrokerID: int32(p.Leader), BrokerEpoch: int64(leader.Epoch),
		Topics: []kmsg.AlterPartitionRequestTopic{{TopicID: p.topic.ID, Partitions: []kmsg.AlterPartitionRequestTopicPartition{{
			Partition: p.ID, LeaderEpoch: int32(p.LeaderEpoch), PartitionEpoch: int32(p.PartitionEpoch), NewISR: protocol.Int32s(slices.Concat(p.ISR, ids)),
		}}}},
	}, decide.Env{})
	if err != nil || len(records) == 0 {
		w.t.Fatalf("the ISR of %s does not grow: %v", p.name(), err)
	}
	w.apply(records...)
}

// pass runs the planner once.
func (w *world) pass(isAsked bool) *pass {
	w.t.Helper()
	p := w.service.planner.decide(view{
		img: w.img, settings: balancerstate.SettingsOf(w.img), history: w.service.history.clone(), now: w.now, nowMs: w.now.UnixMilli(), isAsked: isAsked, survey: w.survey,
	})
	for id, copies := range p.copies {
		for i, dir := range w.dirs[id] {
			for _, tp := range copies[dir.Path] {
				w.located[w.partition(tp.Topic, tp.Partition).replica(id)] = i
			}
		}
	}
	for steps := range slices.Chunk(p.steps, balancerstate.MaxMoves) {
		if err := w.service.send(context.Background(), steps); err != nil {
			w.t.Fatalf("send: %v", err)
		}
	}
	return p
}

// run lets time pass. Each interval, the replicas catch up, and then the planner runs.
func (w *world) run(d time.Duration) {
	w.t.Helper()
	for end := w.now.Add(d); w.now.Before(end); {
		w.now = w.now.Add(interval)
		w.apply(&record.NoOp{})
		for _, p := range w.partitions() {
			if !w.frozen {
				w.catchUp(p, p.Replicas...)
			}
		}
		w.pass(false)
	}
}

// status returns the report, with a line for each kind of work.
func (w *world) status() string {
	var lines []string
	for _, work := range w.pass(true).report.Work {
		lines = append(lines, strings.TrimSuffix(fmt.Sprintf("%s %s %d: %s", work.Reason, work.State, work.Partitions, work.Explanation()), ": "))
	}
	return strings.Join(lines, "\n")
}

func (w *world) wantStatus(parts ...string) {
	w.t.Helper()
	status := w.status()
	if len(parts) == 0 && status != "" || slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(status, part) }) {
		w.t.Fatalf("the status is %q, want %q", status, parts)
	}
}

func (w *world) wantNoMove() {
	w.t.Helper()
	if len(w.causes) > 0 {
		w.t.Fatalf("the balancer has made %d change(s), the first with the cause %q", len(w.causes), w.causes[0])
	}
}

func (w *world) wantReplicas(topic string, index int32, want ...protocol.NodeID) {
	w.t.Helper()
	if got := w.partition(topic, index).Replicas; !slices.Equal(slices.Sorted(slices.Values(got)), want) {
		w.t.Fatalf("%s-%d has the replicas %v, want %v", topic, index, got, want)
	}
}

func (w *world) count(id protocol.NodeID) (replicas int) {
	for range w.img.PartitionsOn(id) {
		replicas++
	}
	return replicas
}
