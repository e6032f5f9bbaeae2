package main

import (
	"archive/tar"
	"bytes"
	"errors"
	"os"
)

// layer is a tar archive that is being written. It collects its errors, which close returns.
type layer struct {
	archive bytes.Buffer
	w       *tar.Writer
	errs    []error
}

func newLayer() *layer {
	l := new(layer)
	l.w = tar.NewWriter(&l.archive)
	return l
}

func (l *layer) dirs(mode int64, owner int, names ...string) {
	for _, name := range names {
		l.errs = append(l.errs, l.w.WriteHeader(&tar.Header{Name: name + "/", Mode: mode, Uid: owner, Typeflag: tar.TypeDir}))
	}
}

func (l *layer) file(name string, mode int64, owner int, content []byte) {
	err := l.w.WriteHeader(&tar.Header{Name: name, Mode: mode, Uid: owner, Size: int64(len(content)), Typeflag: tar.TypeReg})
	if err == nil {
		_, err = l.w.Write(content)
	}
	l.errs = append(l.errs, err)
}

func (l *layer) copy(name string, mode int64, owner int, source string) {
	content, err := os.ReadFile(source)
	l.errs = append(l.errs, err)
	l.file(name, mode, owner, content)
}

func (l *layer) link(name, target string) {
	l.errs = append(l.errs, l.w.WriteHeader(&tar.Header{Name: name, Mode: 0o777, Linkname: target, Typeflag: tar.TypeSymlink}))
}

func (l *layer) close() ([]byte, error) {
	err := errors.Join(append(l.errs, l.w.Close())...)
	return l.archive.Bytes(), err
}
