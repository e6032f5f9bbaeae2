package raftlog

import "sync"

// failure holds the first fatal error, which ends the engine.
type failure struct {
	once sync.Once
	err  error
	dead chan struct{} // closed once err is set
}

func newFailure() *failure { return &failure{dead: make(chan struct{})} }

func (f *failure) set(err error) {
	f.once.Do(func() {
		f.err = err
		close(f.dead)
	})
}

// get returns the fatal error, or nil.
func (f *failure) get() error {
	select {
	case <-f.dead:
		return f.err
	default:
		return nil
	}
}
