package admin

import (
	"github.com/klamm/klamm/admin/internal/backups"
	"github.com/klamm/klamm/config"
)

// Bucket is the remote storage in a broker's configuration. Unlike config.Remote, it also has the
// addressing, the encryption, and the source's own endpoint and keys. Its requests are retried.
type Bucket struct{ stores backups.Bucket }

// BucketOf returns the bucket of a broker. It makes no request.
func BucketOf(node *config.Config) Bucket { return Bucket{backups.BucketOf(node)} }

func bucketOfRemote(c config.Remote) Bucket { return BucketOf(&config.Config{Remote: c}) }
