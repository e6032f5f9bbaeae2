package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// departure is a series of batches whose producer has left without waiting for a response.
type departure struct {
	// prefix begins each value, and the batch's index follows it.
	prefix  string
	batches int
	// mustBeStored is set for acks=0, with which a producer need not stay.
	mustBeStored bool
}

// storm connects, sends requests and leaves without their responses. In a backlog, the server skips such requests.
func (v *visitor) storm() {
	v.inParallel(4, func(v *visitor) {
		for range 1 + v.rng.IntN(8) {
			v.sendAndLeave()
		}
	})
}

func (v *visitor) sendAndLeave() {
	c := v.openChecked()
	if c == nil {
		return
	}
	defer func() { _ = c.Close() }()
	d, acks := departure{prefix: v.uniqueName(), batches: 1 + v.rng.IntN(8)}, oneOf[int16](v.rng, -1, 1, 0)
	var probes []probe
	for i := range d.batches {
		probes = append(probes, v.produce(fmt.Sprint(d.prefix, i), acks))
	}
	if acks != 0 {
		probes = append(probes, v.longPoll(), v.listTopics())
	} else if !c.exchange([]probe{v.apiVersions()}, nil) { // The response shows that the connection was admitted.
		return
	}
	d.mustBeStored = c.send(c.frames(probes...)) && acks == 0 && v.port == plainPort
	v.pause(0, 5*time.Millisecond)
	v.run.mu.Lock()
	defer v.run.mu.Unlock()
	v.run.departures = append(v.run.departures, d)
}

// checkStoredValues checks the records for which no client has had a response. A server may skip the rest of a
// departure, but no batch may overtake a skipped one.
func (s *serverRun) checkStoredValues() {
	values := s.storedValues()
	for _, value := range values {
		if strings.HasPrefix(value, forbidden) {
			s.w.failf("invariant 13: %s has the value %.60q", bulkTopic, value)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range s.departures {
		stored := slices.DeleteFunc(slices.Clone(values), func(value string) bool { return !strings.HasPrefix(value, d.prefix) })
		switch {
		case s.isRestarting.Load() && d.mustBeStored: // A new leader may lack the batches.
		case d.mustBeStored && len(stored) < d.batches:
			s.w.failf("%s has only %d of the %d batches %s, which have acks=0", bulkTopic, len(stored), d.batches, d.prefix)
		case len(stored) < d.batches:
			s.count(&s.w.check.skippedDepartures)
		}
		for i, value := range stored {
			if value != fmt.Sprint(d.prefix, i) {
				s.w.failf("the batches of a producer that has left are appended out of order: %q", stored)
			}
		}
	}
	s.departures = nil
}

func (s *serverRun) storedValues() (values []string) {
	c := &s.w.check
	for p := range s.topic.Partitions() {
		records, err := c.content(c.log(p.Leader, s.topic, p.ID))
		if err != nil {
			s.w.failf("read %s-%d: %v", bulkTopic, p.ID, err)
		}
		c.each(records, func(_ int64, value string) { values = append(values, value) })
	}
	return values
}
