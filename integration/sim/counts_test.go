package sim

import "encoding/json"

// counts are how often something happened without which a run proves little.
type counts struct {
	steps, offices, skipped, restored, leaders, evictions, acknowledged, commits int

	committed, aborted int // transactions
	// Partitions that went from one member to another, by the protocol of the new owner.
	consumerHandovers, classicHandovers int
	// Handovers between the protocols, static members that returned, and stale commits.
	mixedHandovers, staticReturns, staleCommits int
	// Records whose acceptance by a share consumer was confirmed, and records that one got again.
	shareAccepted, redelivered int
	// Completed moves between log directories, and what dynamic configs had changed at the end.
	dirMoves, cordonedDirs, reconfiguredLogs int
	// Replicas that were compacted at the end.
	compactedLedgers, compactedOffsets, compactedStates int
	// Segments in manifests, looks at replicas that rely on them, and partitions whose log start has risen.
	uploaded, offloaded, trimmed int
	// backup counts the backupEvents.
	backup map[backupEvent]int
	// Records that a mirror has copied, group offsets likewise, partitions that it has stopped or whose log
	// start it has raised, and transactions that a failover has aborted.
	copied, copiedOffsets, stoppedCopies, trimmedCopies, abortedCopies int
	// mirrored counts the mirrorEvents.
	mirrored map[mirrorEvent]int
	// Acknowledged records that outages have taken, producer IDs that were replaced, and members that were removed.
	lostRecords, replacedProducers, removedMembers int
	// Early changes of a leader with acks=1 records, and lost backlogs that their broker lists.
	earlyChanges, listedBacklogs int
	// Failed file operations, damaged files, searches by time whose results were checked, and FetchSnapshot requests.
	diskErrors, damagedFiles, timeSearches, fetchedSnapshots int
	// What the clients of a serverRun have met.
	orderedResponses, abandonedRequests, refusedRequests, throttledResponses, renewedLogins int
	memoryWaits, turnWaits, fullListeners, skippedDepartures                                int
	// moves counts what has happened to the balancer.
	moves map[moveCount]int
	// raft counts the raftEvents.
	raft map[raftEvent]int
}

// totals returns the counts that are no maps.
func (c *counts) totals() []*int {
	return []*int{
		&c.steps, &c.offices, &c.skipped, &c.restored, &c.leaders, &c.evictions, &c.acknowledged, &c.commits,
		&c.committed, &c.aborted, &c.consumerHandovers, &c.classicHandovers, &c.mixedHandovers, &c.staticReturns,
		&c.staleCommits, &c.shareAccepted, &c.redelivered, &c.dirMoves, &c.cordonedDirs, &c.reconfiguredLogs,
		&c.compactedLedgers, &c.compactedOffsets, &c.compactedStates, &c.uploaded, &c.offloaded, &c.trimmed,
		&c.copied, &c.copiedOffsets, &c.stoppedCopies, &c.trimmedCopies, &c.abortedCopies,
		&c.lostRecords, &c.replacedProducers, &c.removedMembers, &c.earlyChanges, &c.listedBacklogs,
		&c.diskErrors, &c.damagedFiles, &c.timeSearches, &c.fetchedSnapshots,
		&c.orderedResponses, &c.abandonedRequests, &c.refusedRequests, &c.throttledResponses, &c.renewedLogins,
		&c.memoryWaits, &c.turnWaits, &c.fullListeners, &c.skippedDepartures,
	}
}

func (c *counts) add(o counts) {
	addends := o.totals()
	for i, total := range c.totals() {
		*total += *addends[i]
	}
	addAll(&c.backup, o.backup)
	addAll(&c.mirrored, o.mirrored)
	addAll(&c.moves, o.moves)
	addAll(&c.raft, o.raft)
}

func addAll[K comparable](sums *map[K]int, addends map[K]int) {
	if *sums == nil {
		*sums = map[K]int{}
	}
	for what, n := range addends {
		(*sums)[what] += n
	}
}

// encodedCounts points to the fields of counts, which another process passes on as JSON.
type encodedCounts struct {
	Totals   []*int
	Backup   *map[backupEvent]int
	Mirrored *map[mirrorEvent]int
	Moves    *map[moveCount]int
	Raft     *map[raftEvent]int
}

func (c *counts) encoded() *encodedCounts {
	return &encodedCounts{c.totals(), &c.backup, &c.mirrored, &c.moves, &c.raft}
}

func (c *counts) MarshalJSON() ([]byte, error) { return json.Marshal(c.encoded()) }

func (c *counts) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, c.encoded()) }
