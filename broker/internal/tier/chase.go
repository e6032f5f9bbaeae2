package tier

import (
	"sync"
	"time"
)

// chaseHold is the time that a follower gets to skip the remote records and to fetch again.
const chaseHold = 10 * time.Second

// chase pauses a leader's local retention if its local log start offset has moved between two
// redirections of followers. With a short retention, a follower would otherwise never reach the
// local records. One that is stuck does not prolong the pause, because the offset then stays.
type chase struct {
	mu         sync.Mutex
	localStart int64 // at the last redirection, or 0
	until      time.Time
}

func (c *chase) note(localStart int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.localStart != 0 && c.localStart != localStart {
		c.until = time.Now().Add(chaseHold)
	}
	c.localStart = localStart
}

func (c *chase) holds() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Now().Before(c.until)
}
