//go:build integration

// Package remotetest gives a test a bucket in the store that KLAMM_STORE selects: minio, seaweedfs,
// or a directory if it is unset. A test that reads and damages objects by their keys runs on each.
package remotetest

import (
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"testing"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/miniotest"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/integration/internal/tiertest"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/backend"
)

// Main runs the tests of a package that calls New, and returns their exit code.
func Main(m *testing.M) int {
	// A node that a test leaves without keys finds these, and so never asks a cloud for credentials.
	os.Setenv("AWS_ACCESS_KEY_ID", "unknown-id")
	os.Setenv("AWS_SECRET_ACCESS_KEY", "unknown-secret")
	os.Unsetenv("AWS_SESSION_TOKEN")
	defer miniotest.StopShared()
	return m.Run()
}

// NeedDirectory skips a test unless its buckets are directories.
func NeedDirectory(t *testing.T, reason string) {
	t.Helper()
	if miniotest.Selected() != "" {
		t.Skip("this test needs a directory as its bucket: " + reason)
	}
}

// Bucket is a directory, or a prefix on the server that all tests share.
type Bucket struct {
	// Dir is empty on a server.
	Dir string
	// Config is what a broker makes of Settings.
	Config config.Remote

	t        *testing.T
	store    objectstore.Store
	settings []string
}

// New returns an empty bucket.
func New(t *testing.T) *Bucket {
	t.Helper()
	b := &Bucket{t: t}
	var c backend.Config
	if miniotest.Selected() == "" {
		b.Dir = t.TempDir()
		c.URL, b.settings = "file://"+b.Dir, tiertest.Settings(t, b.Dir)
	} else {
		server, prefix := miniotest.Shared(t), rand.Text()
		c, b.settings = server.Config(prefix), append(server.Settings(prefix), tiertest.WithoutDelay)
	}
	b.Config = config.Remote{URL: c.URL, Endpoint: c.Endpoint, Region: c.Region, AccessKeyID: c.AccessKeyID, SecretAccessKey: c.SecretAccessKey}
	var err error
	b.store, err = backend.Open(c)
	check.NoError(t, err)
	return b
}

// Settings make a broker tier to the bucket without delay.
func (b *Bucket) Settings() []string { return append([]string(nil), b.settings...) }

// List returns the objects whose keys begin with a prefix.
func (b *Bucket) List(prefix string) []objectstore.Object {
	b.t.Helper()
	objects, err := b.store.List(b.t.Context(), objectstore.Query{Prefix: prefix})
	check.NoError(b.t, err)
	return objects
}

// Glob returns the keys that match a pattern of path.Match, in order.
func (b *Bucket) Glob(pattern string) (keys []string) {
	b.t.Helper()
	for _, o := range b.List("") {
		matches, err := path.Match(pattern, o.Key)
		check.NoError(b.t, err)
		if matches {
			keys = append(keys, o.Key)
		}
	}
	return keys
}

// StoreID returns the folder of the only cluster that has used the bucket.
func (b *Bucket) StoreID() string {
	b.t.Helper()
	markers := b.Glob("*/store")
	if len(markers) != 1 {
		b.t.Fatalf("the bucket has the markers %q, want one", markers)
	}
	return path.Dir(markers[0])
}

// Read returns an object's content.
func (b *Bucket) Read(key string) []byte {
	b.t.Helper()
	data, err := b.read(key)
	check.NoError(b.t, err)
	return data
}

func (b *Bucket) read(key string) ([]byte, error) {
	body, err := b.store.Get(b.t.Context(), key, 0, objectstore.ToEnd)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return io.ReadAll(body)
}

// Write creates or replaces an object. Like Remove, it counts as a fault.
func (b *Bucket) Write(key string, data []byte) {
	b.t.Helper()
	nodelog.Fault(b.t)
	b.put(key, data)
}

func (b *Bucket) put(key string, data []byte) {
	b.t.Helper()
	check.NoError(b.t, b.store.Put(b.t.Context(), key, objectstore.Bytes(data)))
}

// FlipBit changes a byte of an object. A negative position counts from its end.
func (b *Bucket) FlipBit(key string, position int) {
	b.t.Helper()
	data := b.Read(key)
	if position < 0 {
		position += len(data)
	}
	data[position] ^= 1
	b.Write(key, data)
}

// Remove deletes an object, which must exist, and returns its content.
func (b *Bucket) Remove(key string) []byte {
	b.t.Helper()
	data := b.Read(key)
	nodelog.Fault(b.t)
	check.NoError(b.t, b.store.Delete(b.t.Context(), key))
	return data
}

// RemoveAll deletes the objects whose keys begin with a prefix.
func (b *Bucket) RemoveAll(prefix string) {
	b.t.Helper()
	nodelog.Fault(b.t)
	for _, o := range b.List(prefix) {
		check.NoError(b.t, b.store.Delete(b.t.Context(), o.Key))
	}
}

// Upload stores each file below a directory under its relative path.
func (b *Bucket) Upload(dir string) {
	b.t.Helper()
	check.NoError(b.t, fs.WalkDir(os.DirFS(dir), ".", func(key string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			b.put(key, check.ReadFile(b.t, filepath.Join(dir, key)))
		}
		return err
	}))
}

// Download copies all objects to a new directory, in which their keys are the paths.
func (b *Bucket) Download() (dir string) {
	b.t.Helper()
	dir = b.t.TempDir()
	for _, o := range b.List("") {
		data, err := b.read(o.Key)
		if errors.Is(err, objectstore.ErrNotFound) {
			continue // a running broker has collected it since the listing
		}
		check.NoError(b.t, err)
		file := filepath.Join(dir, o.Key)
		check.NoError(b.t, os.MkdirAll(filepath.Dir(file), 0o755))
		check.WriteFile(b.t, file, data)
	}
	return dir
}
