package raftlog

import (
	"context"

	"github.com/hashicorp/raft"
)

// call passes a request to the library, and waits for its result. The library completes no future
// after a fatal error has ended its goroutine, and not every future at a shutdown, so nothing may
// wait for one in another way. The request is not cancelled when call returns early.
func (s *session) call(ctx context.Context, request func() raft.Future) error {
	result := make(chan error, 1)
	// Some requests already block while they are enqueued.
	go func() { result <- request().Error() }()
	select {
	case err := <-result:
		return err
	case <-s.e.fail.dead:
		return s.e.fail.get()
	case <-s.ended:
		return raft.ErrRaftShutdown
	case <-ctx.Done():
		return ctx.Err()
	}
}
