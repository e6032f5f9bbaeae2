package wait

import (
	"testing"
	"testing/synctest"
	"time"
	"unsafe"
)

// stepped returns what time.Now would have returned instead of t after a step of the wall clock.
// Package time has no way to make such a value. Its seconds are above the 30 bits of nanoseconds.
func stepped(t time.Time, step time.Duration) time.Time {
	*(*int64)(unsafe.Pointer(&t)) += int64(step/time.Second) << 30
	return t
}

func TestStampsIgnoreStepsOfTheWallClock(t *testing.T) {
	now := time.Now()
	end := Stamp(now.Add(time.Second))
	for _, step := range []time.Duration{-time.Hour, time.Hour} {
		after := stepped(now, step)
		if moved := time.Duration(after.UnixNano() - now.UnixNano()); moved != step || after.Sub(now) != 0 {
			t.Fatalf("the test has moved the wall clock by %v and the monotonic one by %v, want %v and 0", moved, after.Sub(now), step)
		}
		if left, apart := FromStamp(end).Sub(after), time.Duration(end-Stamp(after)); left != time.Second || apart != time.Second {
			t.Errorf("after a step of %v, %v are left and the stamps are %v apart, want 1s", step, left, apart)
		}
	}
}

func TestStampsFollowSimulatedTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stamp := Stamp(time.Now())
		time.Sleep(time.Minute)
		if got := time.Since(FromStamp(stamp)); stamp <= 0 || got != time.Minute {
			t.Errorf("the stamp %d is %v old, want a positive one of 1m", stamp, got)
		}
	})
}
