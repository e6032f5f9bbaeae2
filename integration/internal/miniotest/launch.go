// Package miniotest runs a real MinIO on loopback, with static keys and one bucket. In the soak it also runs SeaweedFS.
package miniotest

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/klamm/klamm/integration/internal/linux"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/backend"
)

// Every server has this bucket, region and keys.
const (
	Bucket          = "klamm"
	Region          = "eu-central-1"
	AccessKeyID     = "minio-test-id"
	SecretAccessKey = "minio-test-S3cret"
)

// Endpoint is where a server listens.
type Endpoint struct{ Address string }

// Config describes a prefix of the bucket.
func (s Endpoint) Config(prefix string) backend.Config {
	return backend.Config{URL: "s3://" + Bucket + "/" + prefix, Endpoint: "http://" + s.Address, Region: Region, AccessKeyID: AccessKeyID, SecretAccessKey: SecretAccessKey}
}

// Settings make a broker tier to a prefix of the bucket.
func (s Endpoint) Settings(prefix string) []string {
	c := s.Config(prefix)
	return []string{
		"remote.log.storage.system.enable=true",
		"klamm.remote.url=" + c.URL,
		"klamm.remote.s3.endpoint=" + c.Endpoint,
		"klamm.remote.s3.region=" + c.Region,
		"klamm.remote.s3.access.key.id=" + c.AccessKeyID,
		"klamm.remote.s3.secret.access.key=" + c.SecretAccessKey,
	}
}

// Client returns a client for what klamm never does, such as changing a bucket's rules.
func (s Endpoint) Client() (*minio.Client, error) {
	return minio.New(s.Address, &minio.Options{
		Creds: credentials.NewStaticV4(AccessKeyID, SecretAccessKey, ""), Region: Region, MaxRetries: 1,
		Transport: &http.Transport{DisableKeepAlives: true, ResponseHeaderTimeout: objectstore.StallTimeout},
	})
}

// Launch starts MinIO, and waits until it serves its bucket. The caller kills it.
func Launch(ctx context.Context, address, dir string, log io.Writer) (*exec.Cmd, error) {
	cmd := exec.Command("minio", "server", "--quiet", "--address", address, filepath.Join(dir, "data"))
	cmd.Env = []string{
		"HOME=" + dir, "MINIO_UPDATE=off", "MINIO_BROWSER=off", "MINIO_SITE_REGION=" + Region,
		"MINIO_ROOT_USER=" + AccessKeyID, "MINIO_ROOT_PASSWORD=" + SecretAccessKey,
	}
	return launch(ctx, cmd, address, log)
}

func launch(ctx context.Context, cmd *exec.Cmd, address string, log io.Writer) (*exec.Cmd, error) {
	client, err := Endpoint{address}.Client()
	if err != nil {
		return nil, err
	}
	store, err := backend.Open(Endpoint{address}.Config(""))
	if err != nil {
		return nil, err
	}
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, linux.Child()
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for wait.Sleep(ctx, 20*time.Millisecond) {
		_ = client.MakeBucket(ctx, Bucket, minio.MakeBucketOptions{Region: Region}) // It may exist.
		if _, err = store.List(ctx, objectstore.Query{Limit: 1}); err == nil {
			return cmd, nil
		}
	}
	return nil, errors.Join(errors.New(cmd.Args[0]+" does not serve its bucket"), err, cmd.Process.Kill(), cmd.Wait())
}
