package sim

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata"
)

// firstDiskErrorSeed selects the seeds in which file operations of every kind fail.
const firstDiskErrorSeed = 10_000_000_000

// TestDiskErrors runs those seeds, a twelfth as many as TestSim.
func TestDiskErrors(t *testing.T) {
	needOverlay(t)
	all := playSeeds(t, firstDiskErrorSeed+*firstSeed, *seeds/12)
	if *seeds >= 100 && min(all.diskErrors, all.damagedFiles, all.timeSearches, all.fetchedSnapshots, all.acknowledged) == 0 {
		t.Errorf("the seeds try too little: %+v", all)
	}
}

// diskErrorRun is a cluster whose brokers get errors from their disks.
type diskErrorRun struct {
	*world
	injector *errorInjector
	searches *timeSearches
}

// diskErrorMix returns the mix of a seed. The remainder by 3 selects what else may take records from a disk, and the
// rest of the seed selects the load.
func diskErrorMix(rng *rand.Rand, seed uint64) mix {
	m := newMix(rng)
	m.diskErrors, m.evidence, m.twoDirs, m.during = true, true, rng.IntN(3) > 0, m.during+10*time.Second
	m.calm()
	for _, fault := range []string{"failed write", "failed sync", "failed directory", "power cut", "blackout", "leap"} {
		delete(m.faults, fault)
	}
	m.synced = false
	switch seed % 3 {
	case 1:
		m.synced, m.faults["power cut"], m.faults["blackout"] = true, 8, 4
	case 2:
		// The victim loses records, so the other brokers must not end uncleanly (newMix).
		m.diskFaults, m.faults["power cut"] = true, 4
		delete(m.faults, "kill")
		delete(m.faults, "kill all")
	}
	if seed/3%3 == 2 && !m.diskFaults {
		m.addTiering(rng)
	}
	m.transactions = m.transactions || seed/3%3 == 1
	return m
}

func newDiskErrorRun(d *driver, seed uint64) *diskErrorRun {
	w := d.addWorld(seed, diskErrorMix(d.rng, seed))
	r := &diskErrorRun{world: w, injector: newErrorInjector(w), searches: &timeSearches{w: w}}
	// With few descriptors, the brokers close their files and open them again in the middle of their work.
	descriptors := []int{0, 0, 12, 40}[w.rng.IntN(4)]
	for _, n := range w.brokers() {
		n.storageFiles = descriptors
		if !w.mix.diskFaults || n.id == w.mix.victim {
			n.injector = r.injector
		}
	}
	return r
}

func (r *diskErrorRun) run() {
	defer r.end()
	r.boot()
	r.drive(2*time.Second, nil)
	r.load.start()
	r.startStorageLoad()
	r.learnCommonCallSites()

	r.injector.isActive = true
	r.startFaults(0)
	r.inOwnStream(r.restartFailedBrokers)
	r.load.repeat(time.Second, 5*time.Second, func() { r.inject("damaged files", r.damageFiles) })
	r.load.repeat(5*time.Second, 25*time.Second, func() { r.inject("shortage of space", r.reportShortage) })
	r.load.repeat(200*time.Millisecond, 2*time.Second, r.trimMetadataLogs)
	r.drive(r.mix.during, nil)

	r.load.stop()
	r.heal()
	r.after(time.Minute, "", r.restoreTornTopicIDs)
	r.after(time.Minute, "", r.giveUpRemovedRecords)
	r.awaitRepairedFiles()
	r.checkHealed()
	if r.failure() == "" {
		r.searches.check()
	}
}

// learnCommonCallSites runs the load without errors, with a clean and an unclean restart of a broker.
func (r *diskErrorRun) learnCommonCallSites() {
	victim := r.node(r.mix.victim)
	r.drive(5*time.Second, nil)
	victim.shutDown()
	r.drive(10*time.Second, victim.dead)
	victim.start()
	r.drive(3*time.Second, nil)
	victim.kill(nil)
	victim.start()
	r.drive(2*time.Second, nil)
}

// restartFailedBrokers is an operator who restarts each broker that has an offline log directory. A broker that keeps
// its directories online after an error is not restarted, and must pass all checks.
func (r *diskErrorRun) restartFailedBrokers() {
	for _, n := range r.brokers() {
		switch l := n.running(); {
		case l == nil, l.isStopping:
		case l.hasDiskFailed():
			r.stopAndThen(n, func() {})
		case r.load.stopped:
			l.mayFailDisk = false
		}
	}
	r.after(r.between(50*time.Millisecond, time.Second), "", r.restartFailedBrokers)
}

// giveUpRemovedRecords follows the advice for records that are neither on their leader nor in the bucket. On a full
// volume, a log removes expired or deleted segments before it can save its start offset. After a crash in between, a
// tiered log cannot tell such records that were never uploaded from records whose manifest is lost, and asks an operator.
func (r *diskErrorRun) giveUpRemovedRecords() {
	for topic := range r.check.newestImage().Topics() {
		for p := range topic.Partitions() {
			if !r.tiered(topic.Name) || p.Leader < 0 || r.node(p.Leader).noRoomForStartsAt.IsZero() {
				continue
			}
			log, k := r.check.log(p.Leader, topic, p.ID), key{topic.ID, p.ID}
			if log == nil {
				continue
			}
			from, to := max(log.LogStartOffset(), r.tiers.manifest(k).End), log.LocalLogStartOffset()
			if from < to && r.tiers.existedAt(k, from, to, r.node(p.Leader).noRoomForStartsAt) {
				r.tiers.checkStart(k, topic.Name, to) // The records must be expired or deleted.
				r.tiers.deleteRecordsBelow(target{topic: topic, partition: p}, to)
			}
		}
	}
}

// stopAndThen kills a broker or shuts it down, calls whileDown, and starts the broker again.
func (r *diskErrorRun) stopAndThen(n *node, whileDown func()) {
	l := n.running()
	if r.rng.IntN(2) == 0 {
		n.kill(nil)
	} else {
		n.shutDown()
	}
	var awaitEnd func()
	awaitEnd = func() {
		switch n.running() {
		case l:
			r.after(20*time.Millisecond, "", awaitEnd)
		case nil:
			whileDown()
			r.restart(n)
		}
	}
	awaitEnd()
}

// anyFaultyBroker draws one of the brokers that get errors.
func (r *diskErrorRun) anyFaultyBroker() *node {
	if r.mix.diskFaults {
		return r.node(r.mix.victim)
	}
	return r.load.anyBroker()
}

// reportShortage lets a broker's volume be tight or full for a time.
func (r *diskErrorRun) reportShortage() {
	n := r.anyFaultyBroker()
	n.reportedFree = []int64{volumeSize / 4, volumeSize / 25, volumeSize / 50, volumeSize / 200}[r.rng.IntN(4)]
	r.tracef("node %d has %d bytes of %d left", n.id, n.reportedFree, volumeSize)
	r.after(r.between(time.Second, 5*time.Second), fmt.Sprintf("node %d has space", n.id), func() { n.reportedFree = 0 })
}

// startStorageLoad adds the requests that make a broker read, roll and delete more than the usual load does.
func (r *diskErrorRun) startStorageLoad() {
	r.load.repeat(20*time.Millisecond, 200*time.Millisecond, r.searches.produce)
	r.load.repeat(50*time.Millisecond, 500*time.Millisecond, r.searches.search)
	if !r.mix.tiered { // Tiered runs have their own deletions.
		r.load.repeat(100*time.Millisecond, 2*time.Second, r.deleteWildRecords)
	}
}

// deleteWildRecords deletes the first records of a wild partition, or limits the retention of its topic.
func (r *diskErrorRun) deleteWildRecords() {
	t, ok := r.load.anyPartition(true)
	if !ok || t.partition.Leader < 0 {
		return
	}
	leader := r.node(t.partition.Leader)
	switch r.rng.IntN(6) {
	case 0:
		r.limitRetention(leader, t.topic, "retention.bytes", "1000")
	case 1:
		r.limitRetention(leader, t.topic, "retention.ms", "4000")
	default:
		offset := r.rng.Int64N(r.check.end(key{t.topic.ID, t.partition.ID}) + 1)
		r.tracef("delete the records of %s-%d below %d", t.topic.Name, t.partition.ID, offset)
		r.load.ask(leader, &kmsg.DeleteRecordsRequest{TimeoutMillis: 3000, Topics: []kmsg.DeleteRecordsRequestTopic{{
			Topic: t.topic.Name, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: t.partition.ID, Offset: offset}},
		}}}, func(resp kmsg.Response) {
			code := resp.(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0].ErrorCode
			r.check.requireKnownError(kmsg.DeleteRecords, t.topic.Name, t.partition.ID, code)
		})
	}
}

// limitRetention sets a config of a topic, by which any of its records may be deleted.
func (r *diskErrorRun) limitRetention(at *node, topic *metadata.Topic, config, value string) {
	r.load.setConfig(at, kmsg.ConfigResourceTypeTopic, topic.Name, config, &value)
	r.check.mu.Lock()
	defer r.check.mu.Unlock()
	for partition := range int32(maxPartitions) {
		r.check.askedToDelete[key{topic.ID, partition}] = math.MaxInt64
	}
}
