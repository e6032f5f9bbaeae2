package assignor

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func topic(name string, partitions int) Topic {
	t := Topic{Source: name}
	for i := range partitions {
		t.Partitions = append(t.Partitions, int32(i))
	}
	return t
}

func holders(assignment [][]Partition) map[Partition][]int {
	of := make(map[Partition][]int)
	for m, partitions := range assignment {
		for _, p := range partitions {
			of[p] = append(of[p], m)
		}
	}
	return of
}

// moves counts the partitions that members have lost.
func moves(members []Member, next [][]Partition) (n int) {
	for m := range members {
		for _, p := range members[m].Previous {
			if !slices.Contains(next[m], p) {
				n++
			}
		}
	}
	return n
}

// churn lets members of random groups join and leave, and checks each assignment. An
// assignment must also be its own successor.
func churn(t *testing.T, assign func([]Topic, []Member) [][]Partition, check func(topics []Topic, members []Member, got [][]Partition, alike bool) error) {
	for seed := range uint64(150) {
		r := rand.New(rand.NewPCG(seed, 0))
		var topics []Topic
		for i := range 1 + r.IntN(5) {
			topics = append(topics, topic(fmt.Sprint("t", i), 1+3*r.IntN(5)))
		}
		alike := seed%2 == 0
		var members []Member
		for step := range 12 {
			if i := r.IntN(3 * max(len(members), 1)); i < len(members) && len(members) > 1 {
				members = slices.Delete(members, i, i+1)
			} else {
				subscription := r.Perm(len(topics))
				if !alike {
					subscription = subscription[:r.IntN(len(topics)+1)]
				}
				members = slices.Insert(members, r.IntN(len(members)+1), Member{Topics: subscription})
			}
			got := assign(topics, members)
			if err := check(topics, members, got, alike); err != nil {
				t.Fatalf("seed %d, step %d: %v\n%v\n%v", seed, step, err, members, got)
			}
			for m := range members {
				members[m].Previous = got[m]
			}
			if n := moves(members, assign(topics, members)); n > 0 {
				t.Fatalf("seed %d, step %d: %d partitions move without a change", seed, step, n)
			}
		}
	}
}

// covers checks that subscribed partitions, and no others, have up to most holders.
func covers(topics []Topic, members []Member, got [][]Partition, most int) error {
	of := holders(got)
	for i, t := range topics {
		subscribes := func(m Member) bool { return slices.Contains(m.Topics, i) }
		for _, index := range t.Partitions {
			held := of[Partition{t.Source, index}]
			if len(held) > most || len(held) == 0 && slices.ContainsFunc(members, subscribes) || len(slices.Compact(slices.Clone(held))) < len(held) ||
				slices.ContainsFunc(held, func(m int) bool { return !subscribes(members[m]) }) {
				return fmt.Errorf("%s-%d is held by %v", t.Source, index, held)
			}
		}
	}
	return nil
}

func TestUniformIsBalancedAndMovesNoMoreThanNecessary(t *testing.T) {
	churn(t, Uniform, func(topics []Topic, members []Member, got [][]Partition, alike bool) error {
		necessary, total := 0, len(holders(got))
		for m := range members {
			for other := range members {
				if len(got[m])-len(got[other]) > 1 && slices.ContainsFunc(got[m], func(p Partition) bool {
					return slices.ContainsFunc(members[other].Topics, func(i int) bool { return topics[i].Source == p.Source })
				}) {
					return fmt.Errorf("member %d could take a partition of member %d", other, m)
				}
			}
			necessary += max(len(members[m].Previous)-total/len(members), 0)
		}
		above := 0 // so many may keep one more than the floor
		for m := range members {
			if len(members[m].Previous) > total/len(members) {
				above++
			}
		}
		if necessary -= min(above, total%len(members)); alike && moves(members, got) != necessary {
			return fmt.Errorf("%d partitions move, want %d", moves(members, got), necessary)
		}
		return covers(topics, members, got, 1)
	})
}

func TestRangeKeepsEqualPartitionsTogether(t *testing.T) {
	churn(t, Range, func(topics []Topic, members []Member, got [][]Partition, alike bool) error {
		if err := covers(topics, members, got, 1); err != nil || !alike {
			return err
		}
		of := holders(got)
		for _, a := range topics {
			counts := make([]int, len(members))
			for _, index := range a.Partitions {
				owner := of[Partition{a.Source, index}][0]
				counts[owner]++
				for _, b := range topics {
					if len(b.Partitions) == len(a.Partitions) && of[Partition{b.Source, index}][0] != owner {
						return fmt.Errorf("partition %d of %s and %s is apart", index, a.Source, b.Source)
					}
				}
			}
			if slices.Max(counts)-slices.Min(counts) > 1 {
				return fmt.Errorf("%s is divided into %v", a.Source, counts)
			}
		}
		return nil
	})
	got := fmt.Sprint(Range([]Topic{topic("a", 5)}, []Member{{Topics: []int{0}}, {Topics: []int{0}}}))
	if want := "[[{a 0} {a 1} {a 2}] [{a 3} {a 4}]]"; got != want {
		t.Errorf("the first assignment is %s, want %s", got, want)
	}
}

func TestSharedLeavesNoSubscriberIdle(t *testing.T) {
	churn(t, Shared, func(topics []Topic, members []Member, got [][]Partition, _ bool) error {
		for m := range members {
			if len(members[m].Topics) > 0 && len(got[m]) == 0 {
				return fmt.Errorf("member %d is idle", m)
			}
		}
		return covers(topics, members, got, len(members))
	})
}

func TestTasksAreBalancedAndCopiesAreApart(t *testing.T) {
	for seed := range uint64(150) {
		r := rand.New(rand.NewPCG(seed, 1))
		subtopologies := []Subtopology{{"0", 1 + r.Int32N(8), false}, {"1", 1 + r.Int32N(8), true}}
		total, standbys := int(subtopologies[0].Tasks+subtopologies[1].Tasks), r.IntN(3)
		var threads []Thread
		for step := range 10 {
			if i := r.IntN(3 * max(len(threads), 1)); i < len(threads) && len(threads) > 1 {
				threads = slices.Delete(threads, i, i+1)
			} else {
				p := r.IntN(4)
				threads = append(threads, Thread{Process: fmt.Sprint(p), Racks: []string{fmt.Sprint(p % 2)}})
			}
			active, standby := Tasks(subtopologies, threads, standbys)
			size, load, racks := map[string]int{}, map[string]int{}, map[string]bool{}
			for i := range threads {
				threads[i].Active, threads[i].Standby = active[i], standby[i]
				size[threads[i].Process]++
				load[threads[i].Process] += len(active[i])
				racks[threads[i].Racks[0]] = true
			}
			fail := func(problem string) { t.Fatalf("seed %d, step %d: %s: %+v", seed, step, problem, threads) }
			for p := range size {
				if excess := load[p]*len(threads) - total*size[p]; max(excess, -excess) >= len(threads) {
					fail("process " + p + " has an unfair share")
				}
			}
			owners, copies := holders(active), holders(standby)
			for task, owner := range owners {
				hosts, hostRacks := map[string]bool{}, map[string]bool{}
				for _, i := range slices.Concat(owner, copies[task]) {
					hosts[threads[i].Process], hostRacks[threads[i].Racks[0]] = true, true
				}
				want := 1
				if task.Source == "1" {
					want = min(1+standbys, len(size))
				}
				if len(owner) != 1 || len(hosts) != want || len(copies[task]) != want-1 || len(hostRacks) != min(want, len(racks)) {
					fail(fmt.Sprint("task ", task, " is misplaced"))
				}
			}
			if again, _ := Tasks(subtopologies, threads, standbys); len(owners) != total || fmt.Sprint(holders(again)) != fmt.Sprint(owners) {
				fail("active tasks are missing or move without a change")
			}
		}
	}
}

func TestTaskOfALostProcessMovesToItsStandby(t *testing.T) {
	threads := []Thread{
		{Process: "a", Active: []Partition{{"0", 0}}, Standby: []Partition{{"0", 3}}},
		{Process: "b", Active: []Partition{{"0", 1}}, Standby: []Partition{{"0", 2}}},
	}
	active, _ := Tasks([]Subtopology{{"0", 4, true}}, threads, 1)
	if got, want := fmt.Sprint(active), "[[{0 0} {0 3}] [{0 1} {0 2}]]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestTasksFollowTheMostRecentState(t *testing.T) {
	first, second := Partition{"0", 0}, Partition{"0", 1}
	for name, tc := range map[string]struct {
		tasks           int32
		threads         []Thread
		active, standby string
	}{
		"cold start": {2, []Thread{
			{Process: "a", Stored: []State{{first, 10}, {second, 90_000}}},
			{Process: "b", Stored: []State{{first, 90_000}, {second, 10}}},
		}, "[[{0 1}] [{0 0}]]", "[[{0 0}] [{0 1}]]"},
		"fewer tasks than processes": {1, []Thread{
			{Process: "a", Stored: []State{{first, 10}}},
			{Process: "b", Stored: []State{{first, 20}}},
			{Process: "c", Stored: []State{{first, 30}}},
		}, "[[] [] [{0 0}]]", "[[] [{0 0}] []]"},
		"standby copies before stored state": {1, []Thread{
			{Process: "a", Stored: []State{{first, 30}}},
			{Process: "b", Standby: []Partition{first}, Stored: []State{{first, 10}}},
			{Process: "c", Standby: []Partition{first}, Stored: []State{{first, 20}}},
		}, "[[] [] [{0 0}]]", "[[] [{0 0}] []]"},
		"an active task stays": {1, []Thread{
			{Process: "a", Stored: []State{{first, 30}}},
			{Process: "b", Active: []Partition{first}},
		}, "[[] [{0 0}]]", "[[{0 0}] []]"},
	} {
		active, standby := Tasks([]Subtopology{{"0", tc.tasks, true}}, tc.threads, 1)
		if fmt.Sprint(active) != tc.active || fmt.Sprint(standby) != tc.standby {
			t.Errorf("%s: got active %v and standby %v, want %s and %s", name, active, standby, tc.active, tc.standby)
		}
	}
}

func BenchmarkUniform(b *testing.B) {
	var topics []Topic
	var all []int
	for i := range 50 {
		topics, all = append(topics, topic(fmt.Sprint(i), 100)), append(all, i)
	}
	members := slices.Repeat([]Member{{Topics: all}}, 500)
	members[0].Previous = Uniform(topics, members[:1])[0]
	for b.Loop() {
		Uniform(topics, members)
	}
}
