package bundle

import (
	"archive/tar"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"sync"
	"time"

	"github.com/klauspost/compress/gzip"
)

const (
	// maxPartBytes bounds a file of the bundle. Of a longer one the end is kept, which is the newest.
	maxPartBytes = 32 << 20
	// grace is how long a cancelled part has to return its own, more precise error.
	grace = time.Second
	// root is the directory into which the archive unpacks.
	root = "klamm-bundle"
)

// Part is one file of a bundle. One whose name ends in .txt passes through redact.
type Part struct {
	name    string
	takes   time.Duration // by design, in addition to the timeout
	collect func(context.Context, io.Writer) error
}

// Manifest describes a bundle.
type Manifest struct {
	Version string    `json:"version"` // of the command, not of the nodes
	Created time.Time `json:"created"`
	Files   []File    `json:"files"`
}

// File is the outcome of a part. The archive has the file unless Bytes is 0.
type File struct {
	Name  string `json:"name"`
	Bytes int    `json:"bytes"`
	// Error says why the file is missing or incomplete, and Note does so if that is no failure.
	Error string `json:"error,omitempty"`
	Note  string `json:"note,omitempty"`
}

// note is the error of a part that leaves something out by design.
type note string

func (n note) Error() string { return string(n) }

// Write collects the parts into a gzipped tar archive. It fails only if it cannot write to w.
func Write(ctx context.Context, w io.Writer, version string, parts []Part, timeout time.Duration) (*Manifest, error) {
	m := &Manifest{Version: version, Created: time.Now().UTC().Truncate(time.Second), Files: make([]File, len(parts))}
	contents := make([][]byte, len(parts))
	var group sync.WaitGroup
	for i, p := range parts {
		group.Go(func() { m.Files[i], contents[i] = p.run(ctx, timeout+p.takes) })
	}
	group.Wait()

	compressed := gzip.NewWriter(w)
	archive := tar.NewWriter(compressed)
	add := func(name string, data []byte) error {
		err := archive.WriteHeader(&tar.Header{Name: path.Join(root, name), Mode: 0o600, Size: int64(len(data)), ModTime: m.Created})
		if err == nil {
			_, err = archive.Write(data)
		}
		return err
	}
	manifest, _ := json.MarshalIndent(m, "", "  ") // numbers and strings always marshal
	err := add("manifest.json", append(manifest, '\n'))
	for i, f := range m.Files {
		if err == nil && f.Bytes > 0 {
			err = add(f.Name, contents[i])
		}
	}
	if err != nil {
		return nil, err
	}
	return m, errors.Join(archive.Close(), compressed.Close())
}

func (p Part) run(ctx context.Context, timeout time.Duration) (File, []byte) {
	out := &tail{limit: maxPartBytes}
	err := within(ctx, timeout, func(ctx context.Context) error { return p.collect(ctx, out) })
	data, cut := out.take()
	if path.Ext(p.name) == ".txt" {
		data = redact(data)
	}
	f := File{Name: p.name, Bytes: len(data)}
	if n, ok := errors.AsType[note](err); ok {
		f.Note = string(n)
	} else if err != nil {
		f.Error = string(redact([]byte(err.Error())))
	}
	if cut {
		f.Note = fmt.Sprintf("only the last %d MiB are included", maxPartBytes>>20)
	}
	return f, data
}

// within returns soon after the timeout, even if do ignores its context.
func within(ctx context.Context, timeout time.Duration, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- do(ctx) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}
	select {
	case err := <-done:
		return err
	case <-time.After(grace):
		return fmt.Errorf("gave up waiting: %w", ctx.Err())
	}
}

// jsonPart holds the result of one operation.
func jsonPart[T any](name string, ask func(context.Context) (T, error)) Part {
	return Part{name: name, collect: func(ctx context.Context, w io.Writer) error {
		result, err := ask(ctx)
		if err != nil {
			return err
		}
		e := json.NewEncoder(w)
		e.SetIndent("", "  ")
		return e.Encode(result)
	}}
}
