package failure

import (
	"os"
	"testing"
)

func TestStreakLastsFromTheFirstErrorToASuccess(t *testing.T) {
	var s Streak
	if s.Set(nil) || !s.Set(os.ErrClosed) {
		t.Fatal("only an error begins a streak")
	}
	began := s.Since
	if s.Set(os.ErrPermission) || s != (Streak{os.ErrPermission, began, 2}) {
		t.Errorf("a second error gives %+v", s)
	}
	if s.Set(nil) || !s.Set(os.ErrClosed) || s.Count != 1 {
		t.Error("a success does not end the streak")
	}
}
