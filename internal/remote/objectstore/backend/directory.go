package backend

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/scratch"
	"github.com/klamm/klamm/internal/remote/objectstore"
)

const (
	// uploadPrefix begins the names of incomplete objects. They are in the root, unless a link or a
	// mount puts their folder on another file system.
	uploadPrefix = ".klamm-upload-"
	// abandonedAfter is when an unchanged upload or empty folder counts as left by a crash.
	// Removing one that is in use can only make its Put fail.
	abandonedAfter = 10 * time.Minute
	// Other users get no access, because a backup has SCRAM keys. The group keeps it, so that
	// brokers that run as different users can share the directory.
	fileMode, folderMode = 0o660, 0o770
)

// directory keeps each object in a file. It takes no locks, so processes can share it.
// All operations follow symbolic links.
type directory struct {
	config Config
	root   string
	swept  atomic.Int64 // Unix seconds
}

type limitedBody struct {
	io.Reader
	io.Closer
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func (d *directory) path(key string) string { return filepath.Join(d.root, key) }

func absent(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) }

// confirm returns a request's result, which may be nil, only if the root exists.
func (d *directory) confirm(result error) error {
	if _, err := os.Stat(d.root + "/."); err != nil {
		return d.config.named(advise(fmt.Errorf("cannot use the directory %s: %w", d.root, errors.Unwrap(err)), config.RemoteURLKey))
	}
	if errors.Is(result, fs.ErrPermission) {
		return d.config.named(advise(result, config.RemoteURLKey))
	}
	return result
}

func (d *directory) Put(ctx context.Context, key string, body objectstore.Body) error {
	if err := errors.Join(ctx.Err(), objectstore.CheckKey(key)); err != nil {
		return err
	}
	d.maybeSweep()
	err := d.putVia(ctx, ".", key, body)
	if errors.Is(err, syscall.EXDEV) {
		err = d.putVia(ctx, path.Dir(key), key, body)
	}
	if err != nil {
		d.prune(path.Dir(key))
		err = fmt.Errorf("write %s: %w", d.path(key), cmp.Or(d.checkLinks(key), err))
	}
	return d.confirm(err)
}

// putVia keeps the object in a folder until it is complete.
func (d *directory) putVia(ctx context.Context, folder, key string, body objectstore.Body) error {
	upload := d.path(path.Join(folder, uploadPrefix+rand.Text()))
	err := writeFile(ctx, upload, body)
	if err == nil {
		err = d.publish(ctx, upload, key)
	}
	if err != nil {
		os.Remove(upload)
	}
	return err
}

var _ objectstore.WriteChecker = (*directory)(nil)

// CheckWrite implements objectstore.WriteChecker.
func (d *directory) CheckWrite(ctx context.Context) error {
	upload := d.path(uploadPrefix + rand.Text())
	defer os.Remove(upload)
	return d.confirm(writeFile(ctx, upload, objectstore.Bytes(nil)))
}

// checkLinks fails if the way to a key has a link that leads nowhere, as to a disk that is not
// mounted. That is no evidence that an object is missing.
func (d *directory) checkLinks(key string) error {
	for key = path.Clean(key); key != "."; key = path.Dir(key) {
		target, err := os.Readlink(d.path(key))
		if err != nil {
			continue
		}
		if _, err := os.Stat(d.path(key)); err != nil {
			return fmt.Errorf("the link %s leads to %q: %v; restore its target", d.path(key), target, errors.Unwrap(err))
		}
	}
	return nil
}

func writeFile(ctx context.Context, name string, body objectstore.Body) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, fileMode)
	if err != nil {
		return err
	}
	err = body.CopyTo(writerFunc(func(p []byte) (int, error) {
		if err := ctx.Err(); err != nil {
			return 0, err
		}
		return f.Write(p)
	}))
	if err == nil {
		err = scratch.Sync(f)
	}
	return errors.Join(err, f.Close())
}

// publish renames an upload to its key.
func (d *directory) publish(ctx context.Context, upload, key string) error {
	// A concurrent Delete can prune the new folders until the file is in them.
	const attempts = 1000
	err := os.Rename(upload, d.path(key))
	for i := 0; i < attempts && errors.Is(err, fs.ErrNotExist) && ctx.Err() == nil; i++ {
		if err = d.makeFolders(key); err == nil {
			err = os.Rename(upload, d.path(key))
		}
	}
	if err != nil {
		return err
	}
	return d.syncFolders(key)
}

// makeFolders differs from os.MkdirAll in that it never creates the root.
func (d *directory) makeFolders(key string) error {
	for i, c := range key {
		if c == '/' {
			if err := os.Mkdir(d.path(key[:i]), folderMode); err != nil && !errors.Is(err, fs.ErrExist) {
				return err
			}
		}
	}
	return nil
}

// syncFolders syncs all folders above a key, because another process may just have created one.
func (d *directory) syncFolders(key string) error {
	for key != "." {
		key = path.Dir(key)
		f, err := os.Open(d.path(key))
		if err == nil {
			err = errors.Join(scratch.Sync(f), f.Close())
		}
		if err != nil && !absent(err) {
			return err
		}
	}
	return nil
}

// prune removes a folder and its parents for as long as they are empty.
func (d *directory) prune(folder string) {
	for ; folder != "."; folder = path.Dir(folder) {
		if err := syscall.Rmdir(d.path(folder)); err != nil && !absent(err) {
			return
		}
	}
}

// maybeSweep removes abandoned uploads. The next sweep retries what fails.
func (d *directory) maybeSweep() {
	last := d.swept.Load()
	if time.Since(time.Unix(last, 0)) < abandonedAfter || !d.swept.CompareAndSwap(last, time.Now().Unix()) {
		return
	}
	entries, _ := os.ReadDir(d.root)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), uploadPrefix) && d.abandoned(e.Name()) {
			os.Remove(d.path(e.Name()))
		}
	}
}

func (d *directory) abandoned(key string) bool {
	info, err := os.Lstat(d.path(key))
	return err == nil && time.Since(info.ModTime()) > abandonedAfter
}

func (d *directory) Get(ctx context.Context, key string, position, length int64) (io.ReadCloser, error) {
	if err := errors.Join(ctx.Err(), objectstore.CheckRange(key, position, length)); err != nil {
		return nil, err
	}
	f, err := os.Open(d.path(key))
	if err == nil {
		var info fs.FileInfo
		if info, err = f.Stat(); err == nil && !info.IsDir() {
			if rest := max(info.Size()-position, 0); length == objectstore.ToEnd || length > rest {
				length = rest
			}
			return limitedBody{io.NewSectionReader(f, position, length), f}, nil
		}
		f.Close()
	}
	if err == nil || absent(err) {
		err = fmt.Errorf("read %s: %w", d.path(key), cmp.Or(d.checkLinks(key), objectstore.ErrNotFound))
	}
	return nil, d.confirm(err)
}

func (d *directory) Delete(ctx context.Context, key string) error {
	if err := errors.Join(ctx.Err(), objectstore.CheckKey(key)); err != nil {
		return err
	}
	d.maybeSweep()
	if err := d.checkLinks(path.Dir(key)); err != nil {
		return err
	}
	if err := os.Remove(d.path(key)); err != nil && !absent(err) && !errors.Is(err, syscall.ENOTEMPTY) {
		return d.confirm(err)
	}
	d.prune(path.Dir(key))
	return d.confirm(d.syncFolders(key))
}

func (d *directory) List(ctx context.Context, q objectstore.Query) ([]objectstore.Object, error) {
	if err := d.confirm(q.Check()); err != nil {
		return nil, err
	}
	d.maybeSweep()
	found, err := d.walk(ctx, q, nil)
	if err = d.confirm(err); err != nil {
		return nil, err
	}
	return found, nil
}

// walk appends the results of a query to found, until that has reached the limit.
func (d *directory) walk(ctx context.Context, q objectstore.Query, found []objectstore.Object) ([]objectstore.Object, error) {
	keys, err := d.children(q.Prefix)
	if err = errors.Join(err, ctx.Err()); err != nil {
		return nil, err
	}
	for _, key := range keys {
		switch {
		case q.Limit > 0 && len(found) == q.Limit:
			return found, nil
		case !strings.HasSuffix(key, "/"):
			var info fs.FileInfo
			if info, err = os.Stat(d.path(key)); err == nil {
				found = append(found, objectstore.Object{Key: key, Size: info.Size(), Modified: info.ModTime()})
			}
		case q.Folders:
			var first []objectstore.Object
			if first, err = d.walk(ctx, objectstore.Query{Prefix: key, Limit: 1}, nil); len(first) > 0 {
				found = append(found, objectstore.Object{Key: key})
			}
		default:
			found, err = d.walk(ctx, objectstore.Query{Prefix: key, Limit: q.Limit}, found)
		}
		if err != nil && !absent(err) {
			return nil, err
		}
	}
	return found, nil
}

// children returns the sorted keys in the prefix's own folder that begin with it. Folders end in a slash.
func (d *directory) children(prefix string) ([]string, error) {
	folder, _ := path.Split(prefix)
	entries, err := os.ReadDir(d.path(folder))
	if absent(err) {
		err = d.checkLinks(folder)
	}
	if err != nil {
		return nil, err
	}
	if len(entries) == 0 && d.abandoned(folder) {
		d.prune(path.Clean(folder))
	}
	var keys []string
	for _, e := range entries {
		key, mode := folder+e.Name(), e.Type()
		if strings.HasPrefix(e.Name(), uploadPrefix) && d.abandoned(key) {
			os.Remove(d.path(key))
		}
		if !strings.HasPrefix(key, prefix) || e.Name()[0] == '.' || key == "lost+found" {
			continue
		}
		if mode&fs.ModeSymlink != 0 {
			if mode, err = d.follow(folder, key); err != nil {
				return nil, err
			}
		}
		if mode.IsDir() {
			keys = append(keys, key+"/")
		} else if mode.IsRegular() {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys, nil
}

// follow returns the type of a link's target, or fs.ModeIrregular if a listing should skip the link.
func (d *directory) follow(folder, key string) (fs.FileMode, error) {
	target, err := os.Stat(d.path(key))
	switch {
	case err != nil && folder == "": // The root may have entries that belong to no cluster.
		return fs.ModeIrregular, nil
	case err != nil:
		return fs.ModeIrregular, d.checkLinks(key)
	}
	for above := key; above != "."; {
		above = path.Dir(above)
		if info, err := os.Stat(d.path(above)); err == nil && os.SameFile(info, target) {
			return fs.ModeIrregular, nil // a cycle
		}
	}
	return target.Mode(), nil
}
