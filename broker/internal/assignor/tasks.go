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
	// Active and Standby are its previous assignment. Stored are other tasks with local state.
	Active, Standby, Stored []Partition
}

// Tasks assigns each task to one thread, and up to standbys copies of each stateful task to
// other processes. A process gets active tasks in proportion to its threads. A task that must
// move prefers a process that has its state.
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
	local    []int      // threads that have its state, the most recent state first
	hosts    []*process // the result, the active one first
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
	for rank := range 3 {
		for i, thread := range threads {
			for _, partition := range [][]Partition{thread.Active, thread.Standby, thread.Stored}[rank] {
				if t := byPartition[partition]; t != nil {
					if t.local = append(t.local, i); rank == 0 {
						t.owner = i
					}
				}
			}
		}
	}
	return a
}

func (a *taskAssignment) place(t *task, thread int, tasks [][]Partition) {
	tasks[thread] = append(tasks[thread], t.Partition)
	t.hosts = append(t.hosts, a.processOf[thread])
	a.processOf[thread].load++
}

// activeQuotas returns how many active tasks each thread gets.
func (a *taskAssignment) activeQuotas() []int {
	held := make([]int, len(a.processOf))
	for _, t := range a.tasks {
		if t.owner >= 0 {
			held[t.owner]++
		}
	}
	weights, heldByProcess, heldByThread := make([]int, len(a.processes)), make([]int, len(a.processes)), make([][]int, len(a.processes))
	for i, p := range a.processes {
		weights[i] = len(p.threads)
		for _, thread := range p.threads {
			heldByProcess[i] += held[thread]
			heldByThread[i] = append(heldByThread[i], held[thread])
		}
	}
	room := make([]int, len(held))
	for i, total := range quotas(len(a.tasks), weights, heldByProcess) {
		for j, quota := range equalQuotas(total, heldByThread[i]) {
			room[a.processes[i].threads[j]] = quota
		}
	}
	return room
}

func (a *taskAssignment) assignActive() {
	room := a.activeQuotas()
	hasRoom := func(thread int) bool { return thread >= 0 && room[thread] > 0 }
	next := 0
	for _, choose := range []func(*task) int{
		func(t *task) int { return t.owner },
		func(t *task) int {
			for _, thread := range t.local {
				siblings := append([]int{thread}, a.processOf[thread].threads...)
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
		for _, thread := range t.local {
			p := a.processOf[thread]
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
