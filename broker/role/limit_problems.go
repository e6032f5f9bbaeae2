package role

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/storage"
)

// brokerLimit is a limit that all clients of a broker share.
type brokerLimit struct {
	problem.Usage
	what, unit, remedy string
	// user is the kind of object that uses the limit, and about marks a problem that names such an object.
	user  string
	about func(problem.Problem, string) problem.Problem
}

// limitProblems lists the limits that are filled by state which the broker must not evict.
func (s *services) limitProblems() (all []problem.Problem) {
	shareState, sharePartitions := s.shares.Memory()
	shareSessions, shareSessionPartitions := s.shares.Service().SessionUsage()
	producers := problem.Usage{Used: int64(s.store.ProducerStates()), Limit: int64(s.Budget.ProducerStates)}
	producers.Reached = producers.Used >= producers.Limit
	ofGroup := problem.Problem.OfGroup
	const orMemory = ", or give the broker more memory"
	for _, limit := range []brokerLimit{
		{s.groups.Memory(), "groups and their offsets", "bytes", "delete unused groups, lower offsets.retention.minutes" + orMemory, "group", ofGroup},
		{s.transactions.Memory(), "transactions", "bytes", "end open transactions" + orMemory, "transactional ID", problem.Problem.OfTransactionalID},
		{shareState, "the state of share groups", "bytes", "delete unused share groups" + orMemory, "share partition", ofGroup},
		{sharePartitions, "share partitions", "bytes", "spread the leaders over more brokers" + orMemory, "share group", ofGroup},
		{shareSessions, "share sessions", "sessions", "close unused consumers, or raise group.share.max.share.sessions", "share group", ofGroup},
		{shareSessionPartitions, "the partitions of share sessions", "partitions", "close unused consumers" + orMemory, "share group", ofGroup},
		{producers, "producer states", "states", "reuse producers" + orMemory, "", nil}, // see topicLimitProblems
	} {
		if !limit.Reached {
			continue
		}
		all = append(all, problem.New(problem.LimitReached,
			"broker %d refuses clients at its limit for %s, with %d of %d %s in use; %s (docs/operate/runbook.md#a-limit-is-reached)",
			s.Config.Node.ID, limit.what, limit.Used, limit.Limit, limit.unit, limit.remedy))
		// A problem of its own, because not every principal may know of the name. A small user is not the cause.
		if largest := limit.Largest; largest.Used > limit.Used/5 {
			subject := fmt.Sprintf("%s %.200q uses", limit.user, largest.Name)
			if largest.Objects > 1 {
				subject = fmt.Sprintf("%d %ss with names like %.200q use", largest.Objects, limit.user, largest.Name)
			}
			all = append(all, limit.about(problem.New(problem.LimitReached, "%s the largest part of broker %d's limit for %s, %d %s",
				subject, s.Config.Node.ID, limit.what, largest.Used, limit.unit), largest.Name))
		}
	}
	return all
}

func (s *services) connectionProblems() []problem.Problem {
	if s.ClientConnections == nil {
		return nil
	}
	crowding, isCrowded := s.ClientConnections.Crowding(problem.ReachedFor)
	if !isCrowded {
		return nil
	}
	return []problem.Problem{problem.New(problem.LimitReached,
		"broker %d has recently closed connections at its limit, and %d of its %d connections come from %s; "+
			"limit that address with max.connections.per.ip, or raise max.connections, the limit of open files or the memory",
		s.Config.Node.ID, crowding.OfAddress, crowding.Open, crowding.Address)}
}

// topicLimitProblems names the topics that fill the limit of producer states, or a log directory.
func (s *services) topicLimitProblems() (all []problem.Problem) {
	id := s.Config.Node.ID
	if total := s.store.ProducerStates(); total >= s.Budget.ProducerStates {
		for _, topic := range s.largestTopics(func(log *storage.Log) int64 { return int64(log.ProducerStates()) }) {
			all = append(all, problem.New(problem.LimitReached,
				"topic %s has %d of the %d producer states of broker %d; look for an application that creates a producer for each request to it",
				topic.Name, topic.Used, total, id).OfTopic(topic.Name))
		}
	}
	for _, dir := range s.LogDirs() {
		if dir.Err() != nil || !dir.Full() {
			continue
		}
		bytesInDir := func(log *storage.Log) int64 {
			if log.Dir() != dir {
				return 0
			}
			return log.Size()
		}
		for _, topic := range s.largestTopics(bytesInDir) {
			all = append(all, problem.New(problem.LimitReached, "topic %s has %d bytes in the full log directory %s of broker %d",
				topic.Name, topic.Used, dir.Path(), id).OfTopic(topic.Name))
		}
	}
	return all
}

// largestTopics returns the topic whose logs have the largest sum of a size, and any others with a fifth of the total.
func (s *services) largestTopics(size func(*storage.Log) int64) (largest []problem.User) {
	var total int64
	sums := make(map[string]int64)
	for tp, log := range s.store.Logs() {
		if n := size(log); n > 0 {
			sums[tp.Topic] += n
			total += n
		}
	}
	byDescendingSum := func(a, b string) int { return cmp.Or(cmp.Compare(sums[b], sums[a]), cmp.Compare(a, b)) }
	for i, topic := range slices.SortedFunc(maps.Keys(sums), byDescendingSum) {
		if i == 0 || sums[topic] >= total/5 {
			largest = append(largest, problem.User{Name: topic, Objects: 1, Used: sums[topic]})
		}
	}
	return largest
}
