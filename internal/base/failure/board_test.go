package failure

import (
	"os"
	"testing"
	"testing/synctest"
	"time"
)

func TestTaskIsStalledFromTheEndOfItsPatienceUntilASuccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var board Board
		patient, urgent := Task{Work: "a", Patience: time.Minute}, Task{Work: "b"}
		board.Report(urgent, os.ErrClosed)
		board.Report(patient, os.ErrClosed)
		if stalls := board.Stalls(); len(stalls) != 1 || stalls[0].Task != urgent {
			t.Errorf("after the first failures: %+v", stalls)
		}
		time.Sleep(time.Minute)
		board.Report(patient, os.ErrPermission)
		if stalls := board.Stalls(); len(stalls) != 2 || stalls[0].Task != patient || stalls[0].Err != os.ErrPermission {
			t.Errorf("after a minute: %+v", stalls)
		}
		board.Report(urgent, nil)
		board.Report(patient, nil)
		board.Report(patient, os.ErrClosed)
		if stalls := board.Stalls(); len(stalls) != 0 {
			t.Errorf("after successes and one new failure: %+v", stalls)
		}
	})
}
