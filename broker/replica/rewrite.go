package replica

import "errors"

// A rewrite is a truncation of the log, or its exchange for a copy in another directory. It releases
// Partition.mu while it waits for the disk, so that requests and metrics continue. Role changes, follower
// appends and directory moves must not see a half-rewritten log: they wait for its end, or come back later.

// ErrRewriting means that the log is being truncated, or exchanged for its copy in another directory.
var ErrRewriting = errors.New("the log is being rewritten")

// rewriteLocked releases mu while the disk works. No other rewrite may be in progress.
func (p *Partition) rewriteLocked(work func() error) error {
	p.rewritten = make(chan struct{})
	p.mu.Unlock()
	err := work()
	p.mu.Lock()
	close(p.rewritten)
	p.rewritten = nil
	return err
}

func (p *Partition) isRewriting() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.rewritten != nil
}

// lockAfterRewrite locks mu once no rewrite is in progress.
func (p *Partition) lockAfterRewrite() {
	p.mu.Lock()
	for p.rewritten != nil {
		p.awaitRewriteLocked()
	}
}

// lockForWrite locks mu for a leader's change of the log. It first waits for the end of a move between
// directories, which would not copy that change. During the other rewrites, the change is refused.
func (p *Partition) lockForWrite() {
	p.mu.Lock()
	for p.rewritten != nil && p.role == roleLeader && !p.leading.replacingLog {
		p.awaitRewriteLocked()
	}
}

// awaitRewriteLocked releases mu while it waits.
func (p *Partition) awaitRewriteLocked() {
	rewritten := p.rewritten
	p.mu.Unlock()
	<-rewritten
	p.mu.Lock()
}
