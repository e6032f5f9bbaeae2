package bundle

import (
	"bytes"
	"sync"
)

// tail keeps the end of what is written to it.
type tail struct {
	limit int

	mu   sync.Mutex // an abandoned part may still write
	data []byte
	cut  bool
}

func (t *tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.data = append(t.data, p...); len(t.data) > t.limit {
		t.data, t.cut = t.data[len(t.data)-t.limit:], true
	}
	return len(p), nil
}

// take returns the data, and whether its start is missing. It drops a partial first line, in which
// redact might not recognize a secret.
func (t *tail) take() (data []byte, cut bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	data = t.data
	if t.cut {
		_, data, _ = bytes.Cut(data, []byte("\n"))
	}
	return data, t.cut
}
