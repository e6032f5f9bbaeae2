package assignor

import (
	"cmp"
	"slices"
)

// Subtopology is a part of a streams topology.
type Subtopology struct {
	ID    string
	Tasks int32
	// Stateful tasks get standby copies.
	Stateful bool
}

// Thread is a member of a streams group.
type Thread struct {
	// Process identifies the application instance, whose threads share their local state.
	Process string
	// Racks has the values of the client tags over which standby tasks are spread. All threads
	// have equally many.
	Racks []string
	// Active and Standby are its previous assignment.
	Active, Standby []Partition
	// Stored is the local state that it has reported, also of tasks that it is not assigned.
	Stored []State
}

// State is a thread's local state of a task.
type State struct {
	Task Partition
	// Offset is the sum of the changelog offsets that the state includes.
	Offset int64
}

// Tasks assigns each task to one thread, and up to standbys copies of each stateful task to
// other processes. A process gets active tasks in proportion to its threads. A task that must
// move prefers a process with a standby copy, and then the one with the most recent state.
func Tasks(subtopologies []Subtopology, threads []Thread, standbys int) (active, standby [][]Partition) {
	a := newTaskAssignment(subtopologies, threads)
	if len(threads) > 0 {
		a.assignActive()
		a.assignStandby(min(standbys, len(a.processes)-1))
	}
	return a.active, a.standby
}

type process struct {
	threads []int
	racks   []string
	load    int // active and standby tasks
}

// compareLoad compares the load per thread that two processes would have with one more task.
func compareLoad(a, b *process) int {
	return cmp.Compare((a.load+1)*len(b.threads), (b.load+1)*len(a.threads))
}

type task struct {
	Partition
	stateful bool
	owner    int        // the thread that had it active, or −1
	local    []holder   // the best first, each thread once
	hosts    []*process // the result, the active one first
}

// holder is a thread that has a task's state.
type holder struct {
	thread int
	rank   rank
	offset int64
}

// rank orders the holders of a task's state. A standby copy comes before stored state with a
// higher offset, because it has kept up since the offsets were reported.
type rank int

const (
	wasActive rank = iota
	wasStandby
	onlyStored
)

// holder returns a thread's entry in local, which it adds with the given rank if necessary.
// The threads must come in order.
func (t *task) holder(thread int, r rank) *holder {
	if len(t.local) == 0 || t.local[len(t.local)-1].thread != thread {
		t.local = append(t.local, holder{thread: thread, rank: r})
	}
	return &t.local[len(t.local)-1]
}

type taskAssignment struct {
	tasks           []*task
	processes       []*process
	processOf       []*process // by thread
	active, standby [][]Partition
}

func newTaskAssignment(subtopologies []Subtopology, threads []Thread) *taskAssignment {
	a := &taskAssignment{active: make([][]Partition, len(threads)), standby: make([][]Partition, len(threads))}
	byPartition := make(map[Partition]*task)
	for _, s := range subtopologies {
		for index := range s.Tasks {
			t := &task{Partition: Partition{s.ID, index}, stateful: s.Stateful, owner: -1}
			a.tasks, byPartition[t.Partition] = append(a.tasks, t), t
		}
	}
	slices.SortFunc(a.tasks, func(a, b *task) int { return byIndex(a.Partition, b.Partition) })
	byID := make(map[string]*process)
	for i, thread := range threads {
		p := byID[thread.Process]
		if p == nil {
			p = &process{racks: thread.Racks}
			a.processes, byID[thread.Process] = append(a.processes, p), p
		}
		p.threads, a.processOf = append(p.threads, i), append(a.processOf, p)
	}
	for i, thread := range threads {
		for _, partition := range thread.Active {
			if t := byPartition[partition]; t != nil {
				t.owner = t.holder(i, wasActive).thread
			}
		}
		for _, partition := range thread.Standby {
			if t := byPartition[partition]; t != nil {
				t.holder(i, wasStandby)
			}
		}
		for _, state := range thread.Stored {
			if t := byPartition[state.Task]; t != nil {
				t.holder(i, onlyStored).offset = state.Offset
			}
		}
	}
	for _, t := range a.tasks {
		slices.SortStableFunc(t.local, func(a, b holder) int { return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(b.offset, a.offset)) })
	}
	return a
}

func (a *taskAssignment) place(t *task, thread int, tasks [][]Partition) {
	tasks[thread] = append(tasks[thread], t.Partition)
	t.hosts = append(t.hosts, a.processOf[thread])
	a.processOf[thread].load++
}

// activeQuotas returns how many active tasks each thread gets. The tasks that do not divide
// evenly go first to the threads that run them, and then to those that have the best state.
func (a *taskAssignment) activeQuotas() []int {
	owned, best := make([]int, len(a.processOf)), make([]int, len(a.processOf))
	for _, t := range a.tasks {
		if t.owner >= 0 {
			owned[t.owner]++
		}
		if len(t.local) > 0 {
			best[t.local[0].thread]++
		}
	}
	weights, ownedByProcess, bestByProcess := make([]int, len(a.processes)), make([]int, len(a.processes)), make([]int, len(a.processes))
	for i, p := range a.processes {
		weights[i] = len(p.threads)
		for _, thread := range p.threads {
			ownedByProcess[i] += owned[thread]
			bestByProcess[i] += best[thread]
		}
	}
	room := make([]int, len(owned))
	for i, total := range quotas(len(a.tasks), weights, ownedByProcess, bestByProcess) {
		p := a.processes[i]
		for j, quota := range equalQuotas(total, p.ofThreads(owned), p.ofThreads(best)) {
			room[p.threads[j]] = quota
		}
	}
	return room
}

// ofThreads selects the process's entries from counts by thread.
func (p *process) ofThreads(counts []int) []int {
	own := make([]int, len(p.threads))
	for i, thread := range p.threads {
		own[i] = counts[thread]
	}
	return own
}

func (a *taskAssignment) assignActive() {
	room := a.activeQuotas()
	hasRoom := func(thread int) bool { return thread >= 0 && room[thread] > 0 }
	next := 0
	for _, choose := range []func(*task) int{
		func(t *task) int { return t.owner },
		func(t *task) int {
			for _, h := range t.local {
				siblings := append([]int{h.thread}, a.processOf[h.thread].threads...)
				if i := slices.IndexFunc(siblings, hasRoom); i >= 0 {
					return siblings[i]
				}
			}
			return -1
		},
		func(*task) int {
			for !hasRoom(next) {
				next = (next + 1) % len(room)
			}
			return next
		},
	} {
		for _, t := range a.tasks {
			if len(t.hosts) > 0 {
				continue
			}
			if thread := choose(t); hasRoom(thread) {
				room[thread]--
				a.place(t, thread, a.active)
			}
		}
	}
}

// assignStandby first keeps the copies that fit where their state is, and then places the rest.
func (a *taskAssignment) assignStandby(copies int) {
	stateful := slices.DeleteFunc(slices.Clone(a.tasks), func(t *task) bool { return !t.stateful })
	threads := len(a.processOf)
	perThread := (len(a.tasks) + copies*len(stateful) + threads - 1) / threads
	for _, t := range stateful {
		for _, h := range t.local {
			thread, p := h.thread, a.processOf[h.thread]
			if len(t.hosts) > copies || p.load >= perThread*len(p.threads) || t.spread(p) < t.spread(a.bestHost(t)) {
				continue
			}
			if a.threadLoad(thread) >= perThread {
				thread = a.idlestThread(p)
			}
			a.place(t, thread, a.standby)
		}
	}
	for _, t := range stateful {
		for len(t.hosts) <= copies {
			a.place(t, a.idlestThread(a.bestHost(t)), a.standby)
		}
	}
}

// spread counts the tags in which a process differs from all hosts of the task. It is −1 for
// a host.
func (t *task) spread(p *process) (tags int) {
	if slices.Contains(t.hosts, p) {
		return -1
	}
	for i, rack := range p.racks {
		if !slices.ContainsFunc(t.hosts, func(host *process) bool { return host.racks[i] == rack }) {
			tags++
		}
	}
	return tags
}

func (a *taskAssignment) bestHost(t *task) *process {
	return slices.MinFunc(a.processes, func(p, q *process) int {
		return cmp.Or(cmp.Compare(t.spread(q), t.spread(p)), compareLoad(p, q))
	})
}

func (a *taskAssignment) threadLoad(thread int) int {
	return len(a.active[thread]) + len(a.standby[thread])
}

func (a *taskAssignment) idlestThread(p *process) int {
	return slices.MinFunc(p.threads, func(i, j int) int { return cmp.Compare(a.threadLoad(i), a.threadLoad(j)) })
}
