//go:build integration

package clients

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/internal/base/wait"
)

type producerKind string

const (
	plain         producerKind = "plain"
	idempotent    producerKind = "idempotent"
	transactional producerKind = "transactional"
)

// producer is a client with acks=all that refreshes its metadata every second.
type producer interface {
	// send has all values in flight together, as far as the library allows, and waits for their
	// acknowledgements. It begins a transaction if necessary.
	send(topic string, partition int32, values []string) error
	commit() error
	abort() error
	close() error
}

type producerLibrary func(bootstrap []string, kind producerKind) (producer, error)

// application uses a producer as applications do: it aborts after an error, and tries again.
type application struct {
	*trial
	producer producer
	kind     producerKind
}

func (r *trial) newApplication(library producerLibrary, kind producerKind) application {
	p, err := library(r.Bootstrap(), kind)
	r.must("create the producer", err)
	r.T.Cleanup(func() { _ = p.close() }) // its results have been checked
	return application{r, p, kind}
}

// try sends values, and ends the transaction if the producer has them. A failed abort is fatal.
func (a application) try(partition int32, values []string) error {
	a.T.Helper()
	err := a.producer.send(a.topic, partition, values)
	if err == nil && a.kind == transactional {
		err = a.producer.commit()
	}
	if err != nil && a.kind == transactional {
		a.must(fmt.Sprintf("abort after %v", err), a.producer.abort())
	}
	return err
}

// insist tries until the producer succeeds, and returns the values of that attempt.
func (a application) insist(partition int32) (values []string) {
	a.T.Helper()
	attempt, last := 0, ""
	a.Await("a record to be acknowledged", func() bool {
		attempt++
		values = clustertest.Numbered(fmt.Sprint("attempt", attempt), 3)
		err := a.try(partition, values)
		if err != nil && err.Error() != last {
			last = err.Error()
			a.T.Logf("attempt %d: %v", attempt, err)
		}
		return err == nil
	})
	return values
}

// checkProducer checks that a producer which is idle during the change sees no error afterwards,
// and that the partition has exactly what was acknowledged.
func (r *trial) checkProducer(library producerLibrary, kind producerKind) {
	a := r.newApplication(library, kind)
	want := clustertest.Numbered("before", 3)
	r.must("send before the change", a.try(0, want))
	partition := r.apply()
	switch r.change {
	case partitionsAdded: // most libraries refuse a partition until their metadata has it
		want = a.insist(partition)
	case recreated, emptied:
		want = nil
	}
	for _, values := range [][]string{clustertest.Numbered("after", 5), {"last"}} {
		r.must("send after the change", a.try(partition, values))
		want = append(want, values...)
	}
	r.expectRecords(partition, kind, want)
}

// checkBusyProducer makes the change while an idempotent producer has batches in flight. It may
// get errors, but it must go on, and only the change may delete a record that was acknowledged.
func (r *trial) checkBusyProducer(library producerLibrary) {
	a := r.newApplication(library, idempotent)
	acknowledged := clustertest.Numbered("before", 3)
	r.must("send before the change", a.try(0, acknowledged))
	ctx, stop := context.WithCancel(r.T.Context())
	var sending sync.WaitGroup
	sending.Go(func() {
		for round := 0; wait.Sleep(ctx, 10*time.Millisecond); round++ {
			if values := clustertest.Numbered(fmt.Sprint("round", round), 4); a.producer.send(r.topic, 0, values) == nil {
				acknowledged = append(acknowledged, values...)
			}
		}
	})
	func() {
		defer sending.Wait()
		defer stop()
		r.apply()
	}()
	if r.change == recreated || r.change == emptied {
		acknowledged = nil
	}
	acknowledged = append(acknowledged, a.insist(0)...)
	r.must("send after the change", a.try(0, []string{"last"}))
	got := r.read(0)
	if lost := slices.DeleteFunc(acknowledged, func(v string) bool { return slices.Contains(got, v) }); len(lost) > 0 {
		r.T.Errorf("%v were acknowledged, and are not in the partition", lost)
	}
}

// checkOpenTransaction makes the change in the middle of a transaction. It must commit, unless
// the topic was deleted or the library does not know the partition yet. Otherwise it must be
// invisible, and a later one must commit.
func (r *trial) checkOpenTransaction(library producerLibrary) {
	a := r.newApplication(library, transactional)
	want, after := clustertest.Numbered("before", 3), clustertest.Numbered("after", 3)
	r.must("send before the change", a.producer.send(r.topic, 0, want))
	partition := r.apply()
	if r.change == partitionsAdded || r.change == recreated || r.change == emptied {
		want = nil
	}
	switch err := a.try(partition, after); {
	case err == nil:
		want = append(want, after...)
	case r.change == partitionsAdded || r.change == recreated:
		r.T.Logf("the transaction was aborted: %v", err)
		want = a.insist(partition)
	default:
		r.must("finish the transaction", err)
	}
	r.must("the next transaction", a.try(partition, []string{"last"}))
	r.expectRecords(partition, transactional, append(want, "last"))
}

// read returns the committed records of a partition, up to the value "last".
func (r *trial) read(partition int32) (values []string) {
	reader := r.NewClient(kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{r.topic: {partition: kgo.NewOffset().AtStart()}}))
	for ctx := r.Within(); !slices.Contains(values, "last") && ctx.Err() == nil; {
		reader.PollFetches(ctx).EachRecord(func(record *kgo.Record) { values = append(values, string(record.Value)) })
	}
	return values
}

// expectRecords allows only a plain producer to repeat and reorder records when it retries.
func (r *trial) expectRecords(partition int32, kind producerKind, want []string) {
	r.T.Helper()
	got := r.read(partition)
	if kind == plain {
		got, want = slices.Compact(slices.Sorted(slices.Values(got))), slices.Sorted(slices.Values(want))
	}
	if !slices.Equal(got, want) {
		r.T.Errorf("partition %d has %v, want %v", partition, got, want)
	}
}
