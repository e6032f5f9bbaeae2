package role

import (
	"slices"
	"time"

	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol"
)

// lossAdvice puts the acknowledgement last, because that deletes the list of lost offsets and their copies.
const lossAdvice = "see klamm partition losses, recover the records that you need, and only then run klamm partition acknowledge"

func (s *services) lossProblems() (all []problem.Problem) {
	if elections := s.replicas.ElectionLosses(); len(elections) > 0 {
		all = append(all, outageProblem(elections))
	}
	for _, loss := range s.replicas.Losses() {
		all = append(all, problem.New(problem.RecordsLost,
			"on broker %d, %s; %s %s/%d",
			s.Config.Node.ID, loss, lossAdvice, loss.Topic, loss.Partition).OfTopic(loss.Topic))
	}
	return all
}

// outageProblem sums up the unclean elections. It has the same message on every broker, so that health
// lists it once.
func outageProblem(elections []logreport.Loss) problem.Problem {
	example := elections[max(0, slices.IndexFunc(elections, func(l logreport.Loss) bool { return l.To > l.From }))]
	partitions, since := map[protocol.TopicPartition]bool{}, example.Time
	for _, l := range elections {
		partitions[protocol.TopicPartition{Topic: l.Topic, Partition: l.Partition}] = true
		if l.Time.Before(since) {
			since = l.Time
		}
	}
	if len(partitions) == 1 {
		return problem.New(problem.RecordsLost, "%s; %s %s/%d",
			example, lossAdvice, example.Topic, example.Partition).OfTopic(example.Topic)
	}
	return problem.New(problem.RecordsLost,
		"%d partitions may have lost records in unclean elections since %s. For example, %s; %s --all",
		len(partitions), since.Format(time.RFC3339), example, lossAdvice).OfTopic(example.Topic)
}
