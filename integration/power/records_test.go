//go:build integration

package power

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/internal/check"
)

// numbers returns the values from first to last, inclusive.
func numbers(first, last int) (values []string) {
	for n := first; n <= last; n++ {
		values = append(values, strconv.Itoa(n))
	}
	return values
}

// lacking returns an error unless got has all of the wanted values.
func lacking(got, want []string) error {
	missing := slices.DeleteFunc(slices.Clone(want), func(v string) bool { return slices.Contains(got, v) })
	if len(missing) == 0 {
		return nil
	}
	return fmt.Errorf("%d of %d records were not delivered, from %s to %s",
		len(missing), len(want), missing[0], missing[len(missing)-1])
}

// write writes the numbers from first to last to a topic's first partition, with a new producer.
func (s *site) write(topic string, first, last int) {
	s.T.Helper()
	producer := s.NewClient()
	defer producer.Close()
	check.NoError(s.T, s.produce(producer, topic, 0, numbers(first, last)...))
}

// produce writes values, and waits for their acknowledgements.
func (s *site) produce(producer *kgo.Client, topic string, partition int32, values ...string) error {
	ctx := s.Within()
	var result kgo.FirstErrPromise
	for _, v := range values {
		producer.Produce(ctx, &kgo.Record{Topic: topic, Partition: partition, Value: []byte(v)}, result.Promise())
	}
	// Unlike ProduceSync, Flush also gives up on a record that an idempotent producer has sent.
	if err := producer.Flush(ctx); err != nil {
		return err
	}
	return result.Err()
}

// writeAroundRest writes the numbers 1 to 100, rests the disks, and writes 101 to 200.
func (s *site) writeAroundRest(topic string) {
	s.T.Helper()
	s.write(topic, 1, 100)
	s.rest()
	s.write(topic, 101, 200)
}

// mustEndAt stops the test unless a cut has left a topic's first partition as the test has intended.
func (s *site) mustEndAt(topic string, offset int64) {
	s.T.Helper()
	if end := s.Ends(topic)[0]; end != offset {
		s.T.Fatalf("%s ends at offset %d after the cut, want %d; if it is longer, another program may have called sync",
			topic, end, offset)
	}
}
