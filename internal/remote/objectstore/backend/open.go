// Package backend opens the object store that a URL names: an S3 bucket or a directory.
//
// Brokers delete records on a store's word. So a missing directory or bucket, or a server that does
// not speak S3, is always an error, and never an empty listing or a missing object. An error names
// the config key to check, and contains no credentials.
//
// A request to a directory blocks for as long as its file system does.
package backend

import (
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/remote/objectstore"
)

// Config says where a store is. A directory needs only the URL.
type Config struct {
	// URL is s3://BUCKET/PREFIX or file:///DIR. The bucket or directory is never created.
	URL string
	// Endpoint is http://HOST:PORT or https://HOST:PORT. The default is Amazon S3.
	Endpoint string
	// Region defaults to the one that the store names. The first request then goes to AWS_REGION.
	Region string
	// Without keys, credentials come from the environment, a web identity, the container or the instance.
	AccessKeyID, SecretAccessKey string
	// CAFile holds PEM certificates that are trusted in place of the system's.
	CAFile string
	// Addressing is "path" or "virtual". Otherwise only Amazon's hosts get the bucket in the host name.
	Addressing string
	// Encryption is "AES256" or "aws:kms" if each upload must ask for it. KMSKey may name the key of the latter.
	Encryption, KMSKey string
	// MaxConnections applies to reads and to writes separately. Waiting for a connection is not progress. Default: 128.
	MaxConnections int
	// IsSource makes errors name the keys of klamm.remote.source.
	IsSource bool
	// ForCommand makes the store retry, and read AWS profiles. A broker's tasks do their own retries.
	ForCommand bool
}

// Open checks the configuration and returns its store. It makes no request.
func Open(c Config) (objectstore.Store, error) {
	store, err := open(c)
	return store, c.named(err)
}

func open(c Config) (objectstore.Store, error) {
	u, ok := parseURL(c.URL)
	switch {
	case ok && u.Scheme == "file" && u.Host == "" && filepath.IsAbs(u.Path):
		return &directory{config: c, root: filepath.Clean(u.Path)}, nil
	case ok && u.Scheme == "s3":
		return openS3(c, u.Host, strings.Trim(u.Path, "/"))
	}
	// The value is left out, because it may contain a password.
	return nil, errors.New(config.RemoteURLKey + " must be s3://BUCKET/PREFIX or file:///DIR, without credentials or a query")
}

func parseURL(text string) (*url.URL, bool) {
	u, err := url.Parse(text)
	return u, err == nil && u.User == nil && !strings.ContainsAny(text, "?#")
}

// advise adds the config keys that can cause an error.
func advise(err error, keys ...string) error {
	return fmt.Errorf("%w; check %s", err, strings.Join(keys, " and "))
}

// sourceKeys turns the config keys of the cluster's own store into those of the source.
var sourceKeys = strings.NewReplacer(config.RemoteURLKey, config.RemoteSourceURLKey, config.S3Prefix, config.SourceS3Prefix)

// sourceError is an error of the source.
type sourceError struct{ error }

func (e sourceError) Unwrap() error { return e.error }

func (e sourceError) Error() string {
	return sourceKeys.Replace(e.error.Error())
}

// named makes an error, if there is one, name the config keys of this store.
func (c Config) named(err error) error {
	if err != nil && c.IsSource {
		return sourceError{err}
	}
	return err
}
