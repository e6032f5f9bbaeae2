package node

import (
	"fmt"
	"time"
)

// exitTimeout is how long the shutdown may take after the quorum member has failed. It is long
// enough to flush the logs to a disk that works.
const exitTimeout = 20 * time.Second

// runWithExitLimit calls run, and waits for it at most exitTimeout after the quorum member has
// failed. The usual cause is a disk that hangs, which blocks the shutdown too. A node that stayed
// up without its metadata would never be restarted, so it abandons that shutdown.
func (n *node) runWithExitLimit(run func() error) error {
	ended := make(chan error, 1)
	go func() { ended <- run() }()
	var (
		failed   <-chan error
		failure  error
		deadline <-chan time.Time
	)
	for {
		select {
		case err := <-ended:
			return err
		case stage := <-n.quorumStage:
			failed = stage.Failed()
		case failure = <-failed:
			n.quorumFailed.Store(true)
			failed, deadline = nil, time.After(exitTimeout)
		case <-deadline:
			return fmt.Errorf("%w; the shutdown was abandoned after %v, so the next start recovers the logs. Check the disks", failure, exitTimeout)
		}
	}
}
