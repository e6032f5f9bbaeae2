package controller

import (
	"testing"

	"github.com/klamm/klamm/internal/wire/logreport"
	"github.com/klamm/klamm/metadata"
)

func TestPreviousRegistrationIsTheLastThatMayHaveServed(t *testing.T) {
	earlier := &logreport.Ack{PreviousEpoch: 3, Served: true}
	for name, c := range map[string]struct {
		session session
		want    logreport.Ack
	}{
		"it was unfenced":                      {session{previous: earlier, served: true}, logreport.Ack{PreviousEpoch: 7, Served: true}},
		"it ended during its start":            {session{previous: earlier}, *earlier},
		"another controller has registered it": {session{}, logreport.Ack{PreviousEpoch: 7}},
	} {
		s := newSessions(0, 1, metadata.Empty(), c.session.heard)
		s.of[1] = &c.session
		if got, served := s.historyAfter(&metadata.Broker{ID: 1, Epoch: 7}, 9); *got != c.want || served {
			t.Errorf("%s: got %+v and served=%v, want %+v", name, *got, served, c.want)
		}
	}
}
