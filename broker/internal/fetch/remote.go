package fetch

import (
	"sync"
	"time"
)

// A fetch that has other records does not wait for a download from remote storage: the next fetch finds
// the download in memory. But that memory is needed for others if the client pauses for long. So the
// fetch of a slow client starts only the downloads that fit its response, and waits for them.

const (
	// slowPause is the time between a response and the next fetch from which a client is slow. Downloads
	// stay in memory for longer than that.
	slowPause = 3 * time.Second
	// A slow client waits for a quarter of its pause, and for maxDownloadWait at most.
	maxDownloadWait = 5 * time.Second
	// maxRemoteReaders is how many connections are remembered at least.
	maxRemoteReaders = 8192
)

// connection identifies a client's connection.
type connection struct {
	listener string
	id       uint64
}

// remoteReaders has the time of the last response to each connection that reads remote records.
type remoteReaders struct {
	mu              sync.Mutex // a leaf
	recent, earlier map[connection]time.Time
}

func (r *remoteReaders) responded(c connection, at time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.recent == nil || len(r.recent) >= maxRemoteReaders {
		r.recent, r.earlier = make(map[connection]time.Time), r.recent
	}
	r.recent[c] = at
}

// pause returns how long before a fetch its connection got the last response, or 0 if that is unknown.
func (r *remoteReaders) pause(c connection, received time.Time) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	last, ok := r.recent[c]
	if !ok {
		last, ok = r.earlier[c]
	}
	if !ok {
		return 0
	}
	return received.Sub(last)
}

// remoteState is what a fetch has of remote storage.
type remoteState struct {
	// bytes counts the remote records of the current read, and awaited the limits of the partitions whose
	// downloads a slow client waits for.
	bytes, awaited int
	// downloads is set once the fetch has started a download. It waits for them until awaitUntil.
	downloads  bool
	awaitUntil time.Time
}

// noteEmpty handles a partition of which a consumer has got no records, although left bytes were free.
func (run *fetchRun) noteEmpty(it *fetchItem, left int) {
	if !run.startsDownload(it, left) {
		return
	}
	r := &run.remote
	if !r.downloads {
		r.downloads = true
		if pause := run.h.remoteReaders.pause(run.connection, run.received); pause >= slowPause {
			r.awaitUntil = run.received.Add(min(pause/4, maxDownloadWait))
		}
	}
	if time.Now().Before(r.awaitUntil) {
		r.awaited += min(int(it.params.maxBytes), left)
	}
}

// startsDownload reports whether an empty read of a partition has asked for remote records.
func (run *fetchRun) startsDownload(it *fetchItem, left int) bool {
	end := it.fetched.HighWatermark
	if run.readCommitted {
		end = it.fetched.LastStableOffset
	}
	if it.params.offset >= end || left == 0 || it.err != nil || it.redirected || run.remoteIsFull() {
		return false
	}
	log := it.partition.TierState().Log
	return log != nil && it.params.offset < log.LocalLogStartOffset()
}

// maxRemoteBytes is the size from which a response takes no further partition from remote storage.
// Those records occupy memory until the client has received them.
const maxRemoteBytes = 8 << 20

func (run *fetchRun) remoteIsFull() bool {
	return run.remote.bytes+run.remote.awaited >= maxRemoteBytes
}

// parkUntil returns the end of the next wait.
func (run *fetchRun) parkUntil() time.Time {
	if run.remote.awaited > 0 {
		return run.remote.awaitUntil
	}
	return run.deadline
}
