package api

import (
	"testing"

	"github.com/klamm/klamm/internal/wire/logreport"
)

// manyLosses has one loss more than a response holds.
type manyLosses struct{ lossSource }

func (manyLosses) Losses() []logreport.Loss { return make([]logreport.Loss, logreport.MaxLosses+1) }

func TestLossesComeInPages(t *testing.T) {
	const page = logreport.MaxLosses
	for skip, want := range map[int][2]int{-1: {page, page}, 0: {page, page}, page: {1, 0}, 2 * page: {0, 0}} {
		result, err := logReports{losses: manyLosses{}}.query(t.Context(), nil, logreport.Query{Skip: skip})
		if got := [2]int{len(result.Losses), result.Next}; err != nil || got != want {
			t.Errorf("after %d losses: got the count and next position %v and the error %v, want %v", skip, got, err, want)
		}
	}
}
