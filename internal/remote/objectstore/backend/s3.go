package backend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/remote/objectstore"
)

const (
	// maxPageKeys is the most keys that S3 lists in one response.
	maxPageKeys   = 1000
	defaultRegion = "us-east-1"
)

type s3 struct {
	config         Config
	endpoint       *url.URL
	bucket, prefix string // The prefix is empty or ends in a slash.
	credentials    *credentials.Credentials
	encryption     encrypt.ServerSide // nil leaves it to the bucket
	reads, writes  http.RoundTripper
	patience       patience
	lifecycle      lifecycle

	// region is set by the first valid listing, which also shows that the endpoint speaks S3.
	region atomic.Pointer[string]
	probe  atomic.Pointer[probe]
}

func openS3(c Config, bucket, prefix string) (objectstore.Store, error) {
	if err := s3utils.CheckValidBucketName(bucket); err != nil || strings.Contains(bucket, ":") {
		return nil, errors.New(config.RemoteURLKey + " has no valid bucket name; a server's address belongs in " + config.S3EndpointKey)
	}
	if s3utils.IsS3ExpressBucket(bucket) {
		return nil, errors.New(config.RemoteURLKey + " names a directory bucket, whose listings are not ordered; use a general purpose bucket")
	}
	if prefix != "" {
		if err := objectstore.CheckKey(prefix); err != nil {
			return nil, advise(err, config.RemoteURLKey)
		}
		prefix += "/"
	}
	endpoint, ok := parseURL(cmp.Or(c.Endpoint, "https://s3.amazonaws.com"))
	if !ok || (endpoint.Scheme != "http" && endpoint.Scheme != "https") || endpoint.Hostname() == "" || len(endpoint.Path) > 1 {
		return nil, errors.New(config.S3EndpointKey + " must be https://HOST[:PORT] or http://HOST[:PORT], without credentials or a path")
	}
	if c.CAFile != "" && endpoint.Scheme == "http" {
		return nil, errors.New(config.S3CAFileKey + " is set, but " + config.S3EndpointKey + " does not begin with https://")
	}
	if url.QueryEscape(c.Region) != c.Region {
		return nil, fmt.Errorf("%s is %q, which is not the name of a region", config.S3RegionKey, c.Region)
	}
	// A key from a file often ends in a newline.
	c.AccessKeyID, c.SecretAccessKey = strings.TrimSpace(c.AccessKeyID), strings.TrimSpace(c.SecretAccessKey)
	if (c.AccessKeyID == "") != (c.SecretAccessKey == "") {
		return nil, errors.New("set both " + config.S3AccessKeyIDKey + " and " + config.S3SecretKey + ", or neither")
	}
	encryption, err := encryptionOf(c)
	if err != nil {
		return nil, err
	}
	transport, err := newTransport(c.CAFile, cmp.Or(c.MaxConnections, defaultConnections))
	if err != nil {
		return nil, advise(err, config.S3CAFileKey)
	}
	s := &s3{config: c, endpoint: endpoint, bucket: bucket, prefix: prefix, credentials: newCredentials(c), encryption: encryption, reads: transport, writes: transport.Clone()}
	if _, err := s.client(context.Background(), s.reads, c.Region); err != nil {
		return nil, advise(err, config.S3EndpointKey)
	}
	return s, nil
}

func encryptionOf(c Config) (encrypt.ServerSide, error) {
	switch {
	case c.Encryption == "aws:kms":
		return encrypt.NewSSEKMS(c.KMSKey, nil)
	case c.KMSKey != "":
		return nil, errors.New(config.S3KMSKey + " needs " + config.S3EncryptionKey + "=aws:kms")
	case c.Encryption == "AES256":
		return encrypt.NewSSE(), nil
	}
	return nil, nil
}

// addressing says whether the bucket goes into the host name or into the path.
func (s *s3) addressing() minio.BucketLookupType {
	switch {
	case s.config.Addressing == "virtual":
		return minio.BucketLookupDNS
	case s.config.Addressing != "path" && s3utils.IsAmazonEndpoint(*s.endpoint) && !s3utils.IsAmazonPrivateLinkEndpoint(*s.endpoint):
		return minio.BucketLookupAuto // virtual-hosted, unless a dot in the name would fail the certificate
	}
	return minio.BucketLookupPath
}

// client returns a client for one operation, because Core lists without a context. Connections and
// credentials are shared.
func (s *s3) client(ctx context.Context, pool http.RoundTripper, region string) (*minio.Core, error) {
	options := minio.Options{
		Creds: s.credentials, Secure: s.endpoint.Scheme == "https", Region: region, Transport: s.patience.watch(ctx, pool),
		BucketLookup: s.addressing(),
		MaxRetries:   1, // This counts attempts.
	}
	core, err := minio.NewCore(s.endpoint.Host, &options)
	if err != nil {
		return nil, err
	}
	// minio-go builds Amazon's host names anew. VPC endpoints need the plain name, and IPv6 needs the dual-stack name.
	core.SetS3EnableDualstack(strings.Contains(s.endpoint.Hostname(), "dualstack."))
	return core, nil
}

// connect returns a client once the bucket has been listed.
func (s *s3) connect(ctx context.Context, pool http.RoundTripper) (*minio.Core, error) {
	if s.region.Load() == nil {
		if _, err := s.list(ctx, objectstore.Query{Limit: 1}); err != nil {
			return nil, err
		}
	}
	return s.client(ctx, pool, *s.region.Load())
}

func (s *s3) List(ctx context.Context, q objectstore.Query) ([]objectstore.Object, error) {
	if err := q.Check(); err != nil {
		return nil, err
	}
	found, err := s.list(ctx, q)
	if err == nil {
		s.maybeRecheckExpiry(ctx)
	}
	return found, s.failed(ctx, "list", q.Prefix, err)
}

// list also learns the region, from a refusal. Unlike GetBucketLocation, that needs no permission.
func (s *s3) list(ctx context.Context, q objectstore.Query) ([]objectstore.Object, error) {
	if region := s.region.Load(); region != nil {
		return s.listIn(ctx, *region, q)
	}
	region := cmp.Or(s.config.Region, s3utils.GetRegionFromURL(*s.endpoint), environmentRegion(), defaultRegion)
	found, err := s.listIn(ctx, region, q)
	refusal := minio.ToErrorResponse(err)
	named := refusal.Region
	if named == "" && refusal.StatusCode/100 == 4 && !s3utils.IsAmazonEndpoint(*s.endpoint) {
		named = defaultRegion // The environment may describe Amazon's services, and not this one.
	}
	if s.config.Region == "" && named != "" && named != region {
		region = named
		found, err = s.listIn(ctx, region, q)
	}
	if err == nil {
		s.region.Store(&region)
	}
	return found, err
}

func environmentRegion() string {
	region := cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"))
	if url.QueryEscape(region) != region {
		return ""
	}
	return region
}

func (s *s3) listIn(ctx context.Context, region string, q objectstore.Query) ([]objectstore.Object, error) {
	core, err := s.client(ctx, s.reads, region)
	if err != nil {
		return nil, err
	}
	var found []objectstore.Object
	var token, delimiter, last string
	if q.Folders {
		delimiter = "/"
	}
	for {
		var page minio.ListBucketV2Result
		err := s.attempt(ctx, func() (err error) {
			page, err = core.ListObjectsV2(s.bucket, s.prefix+q.Prefix, "", token, delimiter, min(cmp.Or(q.Limit, maxPageKeys), maxPageKeys))
			return err
		})
		if err != nil {
			return nil, err
		}
		// minio-go decodes any XML or HTML document as a listing. An access point names its bucket, not itself.
		if page.Name != s.bucket && (page.Name == "" || !strings.HasSuffix(s.bucket, "-s3alias")) {
			return nil, errors.New("the response is not a listing of the bucket")
		}
		for _, o := range objectsOf(page) {
			if o.Key < last || !strings.HasPrefix(o.Key, s.prefix+q.Prefix) {
				return nil, fmt.Errorf("the store lists %.200q out of order or under another prefix", o.Key)
			}
			repeated := o.Key == last
			last, o.Key = o.Key, o.Key[len(s.prefix):]
			if repeated || strings.HasPrefix(o.Key, probePrefix) {
				continue
			}
			if found = append(found, o); len(found) == q.Limit {
				return found, nil
			}
		}
		if !page.IsTruncated {
			return found, nil
		}
		if page.NextContinuationToken == token {
			return nil, errors.New("the store repeats a page of the listing")
		}
		token = page.NextContinuationToken
	}
}

// objectsOf merges a page's folders into its objects, and leaves out the folder markers that consoles create.
func objectsOf(page minio.ListBucketV2Result) []objectstore.Object {
	var objects []objectstore.Object
	for _, o := range page.Contents {
		if !strings.HasSuffix(o.Key, "/") {
			// GLACIER_IR and Google's ARCHIVE can be read at once.
			archived := o.StorageClass == "GLACIER" || o.StorageClass == "DEEP_ARCHIVE"
			objects = append(objects, objectstore.Object{Key: o.Key, Size: o.Size, Modified: o.LastModified, Archived: archived})
		}
	}
	for _, folder := range page.CommonPrefixes {
		objects = append(objects, objectstore.Object{Key: folder.Prefix})
	}
	if len(page.CommonPrefixes) > 0 {
		slices.SortFunc(objects, func(a, b objectstore.Object) int { return strings.Compare(a.Key, b.Key) })
	}
	return objects
}

func (s *s3) Get(ctx context.Context, key string, position, length int64) (io.ReadCloser, error) {
	if err := objectstore.CheckRange(key, position, length); err != nil {
		return nil, err
	}
	core, err := s.connect(ctx, s.reads)
	if err != nil {
		return nil, s.failed(ctx, "read", key, err)
	}
	open := func(skip int64) (body io.ReadCloser, _ error) {
		rest := length
		if length != objectstore.ToEnd {
			rest -= skip
		}
		err := s.attempt(ctx, func() (err error) {
			body, err = s.get(ctx, core, key, position+skip, rest)
			return err
		})
		return body, s.failed(ctx, "read", key, err)
	}
	body, err := open(0)
	if err != nil || !s.config.ForCommand {
		return body, err
	}
	return &resumingBody{body: body, reopen: open, pause: func(r *retries) bool { return r.pause(ctx) }}, nil
}

func (s *s3) get(ctx context.Context, core *minio.Core, key string, position, length int64) (io.ReadCloser, error) {
	var options minio.GetObjectOptions
	if length == objectstore.ToEnd {
		options.Set("Range", fmt.Sprintf("bytes=%d-", position))
	} else {
		options.Set("Range", fmt.Sprintf("bytes=%d-%d", position, position+max(length-1, 0)))
	}
	body, info, header, err := core.GetObject(ctx, s.bucket, s.prefix+key, options)
	switch {
	case codeOf(err) == "NoSuchKey":
		return nil, objectstore.ErrNotFound
	case codeOf(err) == "InvalidRange":
		return http.NoBody, nil
	case err != nil:
		return nil, err
	case info.ETag == "" || strings.HasPrefix(info.ContentType, "text/html"):
		body.Close()
		return nil, errors.New("the response is not an S3 object")
	case length == 0:
		return http.NoBody, body.Close()
	}
	s.lifecycle.note(key, info.ExpirationRuleID, info.Expiration)
	size, err := rangeSize(header.Get("Content-Range"), info.Size, position, length)
	if err != nil {
		body.Close()
		return nil, err
	}
	return limitedBody{&exactReader{body, size}, body}, nil
}

// rangeSize returns the size of a response if it has exactly the requested range.
func rangeSize(contentRange string, contentLength, position, length int64) (int64, error) {
	first, last, total := int64(0), contentLength-1, contentLength
	var err error
	if contentRange != "" {
		_, err = fmt.Sscanf(contentRange, "bytes %d-%d/%d", &first, &last, &total)
	}
	size := total - position
	if length != objectstore.ToEnd {
		size = min(size, length)
	}
	if err != nil || total < position || first != position || last != position+size-1 || (contentLength >= 0 && contentLength != size) {
		return 0, fmt.Errorf("the server ignores the Range header: it sent %d bytes with Content-Range %.60q for position %d", contentLength, contentRange, position)
	}
	return size, nil
}

// exactReader reads a number of bytes, and fails if there are fewer.
type exactReader struct {
	from io.Reader
	left int64
}

func (r *exactReader) Read(p []byte) (int, error) {
	if r.left == 0 {
		return 0, io.EOF
	}
	n, err := r.from.Read(p[:min(int64(len(p)), r.left)])
	r.left -= int64(n)
	if r.left > 0 && (err == io.EOF || err == io.ErrUnexpectedEOF) {
		// A caller of io.ReadFull would take either error for the end of the object.
		err = fmt.Errorf("the content ended %d bytes early", r.left)
	}
	return n, err
}

func (s *s3) Delete(ctx context.Context, key string) error {
	if err := objectstore.CheckKey(key); err != nil {
		return err
	}
	core, err := s.connect(ctx, s.writes)
	if err == nil {
		err = s.attempt(ctx, func() error { return core.RemoveObject(ctx, s.bucket, s.prefix+key, minio.RemoveObjectOptions{}) })
		if codeOf(err) == "NoSuchKey" { // Google Cloud Storage reports this.
			return nil
		}
	}
	return s.failed(ctx, "delete", key, err)
}
