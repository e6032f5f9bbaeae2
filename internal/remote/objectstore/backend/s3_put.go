package backend

import (
	"context"
	"crypto/md5"
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"

	"github.com/minio/minio-go/v7"

	"github.com/klamm/klamm/internal/remote/objectstore"
)

// probePrefix begins the keys of the uploads that test a store. Listings leave them out.
const probePrefix = ".klamm-checksum-probe"

// newProbeKey returns a key for one write, because some stores allow a key only one write a second.
func newProbeKey() string { return probePrefix + "-" + rand.Text() }

var errUnconfirmed = errors.New("the response is not a confirmation from S3")

// probe finds the checksum that the store verifies. Concurrent uploads share its result.
type probe struct {
	done              chan struct{}
	useMD5, cancelled bool
	err               error
}

func (s *s3) Put(ctx context.Context, key string, body objectstore.Body) error {
	if err := objectstore.CheckKey(key); err != nil {
		return err
	}
	err := s.put(ctx, key, body)
	if err == nil {
		s.maybeRecheckExpiry(ctx)
	}
	return s.failed(ctx, "write", key, err)
}

var _ objectstore.WriteChecker = (*s3)(nil)

// CheckWrite implements objectstore.WriteChecker.
func (s *s3) CheckWrite(ctx context.Context) error {
	if err := s.put(ctx, newProbeKey(), objectstore.Bytes([]byte("probe"))); err != nil {
		return s.failed(ctx, "write to", "", err)
	}
	core, err := s.connect(ctx, s.writes)
	if err == nil {
		s.removeProbes(ctx, core)
	}
	return err
}

// removeProbes also removes those of other brokers, which never read them. What it fails to remove
// is left to the next broker that probes.
func (s *s3) removeProbes(ctx context.Context, core *minio.Core) {
	page, _ := core.ListObjectsV2(s.bucket, s.prefix+probePrefix, "", "", "", maxPageKeys)
	for _, o := range page.Contents {
		if !strings.HasPrefix(o.Key, s.prefix+probePrefix) || core.RemoveObject(ctx, s.bucket, o.Key, minio.RemoveObjectOptions{}) != nil {
			return
		}
	}
}

func (s *s3) put(ctx context.Context, key string, body objectstore.Body) error {
	core, err := s.connect(ctx, s.writes)
	if err != nil {
		return err
	}
	useMD5, err := s.needsMD5(ctx, core)
	if err != nil {
		return err
	}
	var sum []byte
	if useMD5 {
		hash := md5.New()
		err := body.CopyTo(writerFunc(func(p []byte) (int, error) {
			hash.Write(p)
			return len(p), ctx.Err()
		}))
		if err != nil {
			return localError{err}
		}
		sum = hash.Sum(nil)
	}
	return s.upload(ctx, core, key, body, sum)
}

// upload writes an object with an MD5 sum, or with the body's CRC if that sum is nil.
func (s *s3) upload(ctx context.Context, core *minio.Core, key string, body objectstore.Body, sum []byte) error {
	return s.attempt(ctx, func() error { return s.uploadOnce(ctx, core, key, body, sum) })
}

func (s *s3) uploadOnce(ctx context.Context, core *minio.Core, key string, body objectstore.Body, sum []byte) error {
	options := minio.PutObjectOptions{DisableContentSha256: true, ServerSideEncryption: s.encryption}
	crc := base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, body.CRC32C))
	if sum == nil {
		options.UserMetadata = map[string]string{"X-Amz-Checksum-Crc32c": crc}
	}
	content := &source{from: exactReader{io.NewSectionReader(body.ReaderAt, 0, body.Size), body.Size}}
	info, err := core.PutObject(ctx, s.bucket, s.prefix+key, content, body.Size, base64.StdEncoding.EncodeToString(sum), "", options)
	unread, readErr := content.detach()
	switch code := codeOf(err); {
	case readErr != nil:
		return localError{readErr}
	case code == "BadDigest" || code == "InvalidDigest" || code == "XAmzContentChecksumMismatch":
		return objectstore.ErrChecksum
	case code == "AccessDenied":
		return deniedWrite{err}
	case err != nil:
		return err
	case unread > 0 || info.ETag == "" || strings.HasPrefix(info.ETag, "W/"):
		return errUnconfirmed
	}
	s.lifecycle.note(key, info.ExpirationRuleID, info.Expiration)
	return nil
}

// needsMD5 probes the store, unless that has succeeded before.
func (s *s3) needsMD5(ctx context.Context, core *minio.Core) (bool, error) {
	for {
		if p := s.probe.Load(); p != nil {
			select {
			case <-ctx.Done():
				return false, ctx.Err()
			case <-p.done:
			}
			if !p.cancelled {
				return p.useMD5, p.err
			}
		} else if p = (&probe{done: make(chan struct{})}); s.probe.CompareAndSwap(nil, p) {
			if p.useMD5, p.err = s.tryChecksums(ctx, core); p.err != nil {
				p.cancelled = ctx.Err() != nil
				s.probe.Store(nil)
			}
			close(p.done)
			return p.useMD5, p.err
		}
	}
}

func (s *s3) tryChecksums(ctx context.Context, core *minio.Core) (useMD5 bool, err error) {
	wrong := objectstore.Bytes([]byte("probe"))
	wrong.CRC32C++
	err = s.upload(ctx, core, newProbeKey(), wrong, nil)
	if errors.Is(err, objectstore.ErrChecksum) {
		return false, nil
	}
	if status := minio.ToErrorResponse(err).StatusCode; err != nil && status != http.StatusBadRequest && status != http.StatusNotImplemented {
		return false, err
	}
	defer s.removeProbes(ctx, core)
	sum := md5.Sum([]byte("other"))
	switch err = s.upload(ctx, core, newProbeKey(), wrong, sum[:]); {
	case errors.Is(err, objectstore.ErrChecksum):
		return true, nil
	case err == nil:
		return false, errors.New("the store verifies neither CRC-32C nor Content-MD5, so it would accept damaged uploads")
	}
	return false, err
}

// source keeps net/http from reading the caller's body after Put has returned.
type source struct {
	mu   sync.Mutex
	from exactReader
	err  error
}

func (s *source) Read(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n, err := s.from.Read(p)
	if err != nil && err != io.EOF {
		s.err = err
	}
	return n, err
}

func (s *source) detach() (unread int64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.from.from = http.NoBody
	return s.from.left, s.err
}
