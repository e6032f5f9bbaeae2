package admin

import "cmp"

// readProgress is the latest position of a client's long read.
type readProgress struct {
	subject     string
	done, total int64
}

// ReadProgress says how far the client's latest long read has come: Read, Consume, a verification, or
// ReadMissing. It may be called from another goroutine while that read runs.
//
// The subject names what is being read, such as a partition. It is empty before the first read, and while a
// consumer waits for new records. Only the ratio of done to total has a meaning; total is 0 if it is unknown.
func (c *Client) ReadProgress() (subject string, done, total int64) {
	p := cmp.Or(c.progress.Load(), new(readProgress))
	return p.subject, p.done, p.total
}

func (c *Client) noteProgress(subject string, done, total int64) {
	c.progress.Store(&readProgress{subject, max(0, min(done, total)), max(0, total)})
}

// backlog follows a consumer's way to the ends of its partitions.
type backlog struct {
	left        map[topicIndex]int64 // offsets that each partition had left at its latest fetch
	done, total int64
}

// advance notes that some offsets of a partition were read, and how many are left.
func (b *backlog) advance(partition topicIndex, read, left int64) {
	if b.left == nil {
		b.left = make(map[topicIndex]int64)
	}
	b.done += read
	b.total += read + left - b.left[partition]
	b.left[partition] = left
}
