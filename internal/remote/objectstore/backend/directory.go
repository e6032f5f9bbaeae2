package backend

import (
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

	"github.com/klamm/klamm/internal/remote/objectstore"
)

const (
	// uploadPrefix begins the names of incomplete objects, which are all in the root.
	uploadPrefix = ".klamm-upload-"
	// abandonedAfter is when an unchanged upload or empty folder counts as left by a crash.
	// Removing one that is in use can only make its Put fail.
	abandonedAfter = 10 * time.Minute
	// Other users get no access, because a backup has SCRAM keys. The group keeps it, so that
	// brokers that run as different users can share the directory.
	fileMode, folderMode = 0o660, 0o770
)

// directory keeps each object in a file. It takes no locks, so processes can share it.
type directory struct {
	root  string
	swept atomic.Int64 // Unix seconds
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
		return advise(fmt.Errorf("cannot use the directory %s: %w", d.root, errors.Unwrap(err)), keyURL)
	}
	if errors.Is(result, fs.ErrPermission) {
		return advise(result, keyURL)
	}
	return result
}

func (d *directory) Put(ctx context.Context, key string, body objectstore.Body) error {
	if err := errors.Join(ctx.Err(), objectstore.CheckKey(key)); err != nil {
		return err
	}
	d.maybeSweep()
	upload := d.path(uploadPrefix + rand.Text())
	err := writeFile(ctx, upload, body)
	if err == nil {
		err = d.publish(ctx, upload, key)
	}
	if err != nil {
		os.Remove(upload)
		d.prune(path.Dir(key))
		err = fmt.Errorf("write %s: %w", d.path(key), err)
	}
	return d.confirm(err)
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
		err = f.Sync()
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
			err = errors.Join(f.Sync(), f.Close())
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
		err = fmt.Errorf("read %s: %w", d.path(key), objectstore.ErrNotFound)
	}
	return nil, d.confirm(err)
}

func (d *directory) Delete(ctx context.Context, key string) error {
	if err := errors.Join(ctx.Err(), objectstore.CheckKey(key)); err != nil {
		return err
	}
	d.maybeSweep()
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
	if err != nil && !absent(err) {
		return nil, err
	}
	if len(entries) == 0 && d.abandoned(folder) {
		d.prune(path.Clean(folder))
	}
	var keys []string
	for _, e := range entries {
		switch key := folder + e.Name(); {
		case !strings.HasPrefix(key, prefix) || e.Name()[0] == '.' || key == "lost+found":
		case e.IsDir():
			keys = append(keys, key+"/")
		case e.Type().IsRegular():
			keys = append(keys, key)
		default:
			return nil, fmt.Errorf("%q is neither a file nor a folder; remove it from the directory of %s", d.path(key), keyURL)
		}
	}
	slices.Sort(keys)
	return keys, nil
}
