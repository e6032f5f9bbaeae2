package backend

import (
	"context"
	"crypto/tls"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/remote/objectstore"
)

// localError is a failure that the endpoint did not cause.
type localError struct{ error }

func (e localError) Unwrap() error { return e.error }

// deniedWrite is an AccessDenied in response to a PUT.
type deniedWrite struct{ error }

func (e deniedWrite) Unwrap() error { return e.error }

// slowDown is a refusal that calls for fewer requests. The store's own text says why.
type slowDown struct{ error }

func (slowDown) Is(target error) bool { return target == objectstore.ErrSlowDown }

// codeOf returns the code in an S3 error document. It ignores the codes that minio-go derives from
// the status alone, such as NoSuchKey for any 404.
func codeOf(err error) string {
	if response := minio.ToErrorResponse(err); response.XMLName.Local == "Error" {
		return response.Code
	}
	return ""
}

// failed describes the error of an operation, if there is one.
func (s *s3) failed(ctx context.Context, operation, key string, err error) error {
	if err == nil {
		return nil
	}
	cause := ctx.Err()
	if cause == nil {
		cause = s.explain(err)
	}
	return s.config.named(fmt.Errorf("%s s3://%s/%s%s at %s: %w", operation, s.bucket, s.prefix, key, s.endpoint.Host, cause))
}

func (s *s3) explain(err error) error {
	if errors.As(err, new(deniedWrite)) && s.encryption == nil {
		return fmt.Errorf("%w; if the bucket's policy requires encryption, set %s", s.explain(errors.Unwrap(err)), config.S3EncryptionKey)
	}
	if errors.As(err, new(localError)) || errors.Is(err, objectstore.ErrNotFound) || errors.Is(err, objectstore.ErrChecksum) {
		return err
	}
	if response, ok := errors.AsType[minio.ErrorResponse](err); ok {
		return s.explainResponse(response)
	}
	if request, ok := errors.AsType[*url.Error](err); ok {
		err = request.Err
	}
	switch {
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return advise(err, config.S3CAFileKey, config.S3EndpointKey)
	case errors.As(err, new(*net.DNSError)) && s.config.Addressing == "virtual":
		return advise(err, config.S3EndpointKey, config.S3AddressingKey)
	case err == io.EOF || errors.As(err, new(*xml.SyntaxError)):
		err = errors.New("the response is not an S3 document")
	}
	return advise(err, config.S3EndpointKey)
}

func (s *s3) explainResponse(r minio.ErrorResponse) error {
	code := codeOf(r)
	err := fmt.Errorf("the store responded with %d %s", r.StatusCode, s.quote(code+": "+r.Message))
	if r.StatusCode == http.StatusServiceUnavailable || r.StatusCode == http.StatusTooManyRequests {
		if code == "" {
			return fmt.Errorf("%w (HTTP %d)", objectstore.ErrSlowDown, r.StatusCode)
		}
		return slowDown{err}
	}
	switch code {
	case "":
		// The body is left out, because a proxy's error page can repeat the request's headers.
		if r.StatusCode == 0 {
			return advise(errors.New("the response lacks fields that S3 sends"), config.S3EndpointKey)
		}
		return advise(fmt.Errorf("the server responded with %d %s and no S3 document", r.StatusCode, http.StatusText(r.StatusCode)), "the scheme, host and port of "+config.S3EndpointKey)
	case "NoSuchBucket", "InvalidBucketName":
		return advise(err, config.RemoteURLKey)
	case "InvalidAccessKeyId", "ExpiredToken", "InvalidToken":
		return advise(err, config.S3AccessKeyIDKey)
	case "SignatureDoesNotMatch":
		return advise(err, config.S3SecretKey)
	case "AuthorizationHeaderMalformed", "InvalidRegion", "PermanentRedirect", "TemporaryRedirect", "IllegalLocationConstraintException":
		if r.Region != "" {
			err = fmt.Errorf("%w, and its region is %s", err, s.quote(r.Region))
		}
		return advise(err, config.S3RegionKey)
	case "InvalidObjectState":
		return fmt.Errorf("%w; move it back to a storage class that can be read, and remove the lifecycle rule that archives it", objectstore.ErrArchived)
	case "KMS.NotFoundException", "KMS.DisabledException", "InvalidEncryptionAlgorithmError":
		return advise(err, config.S3EncryptionKey, config.S3KMSKey)
	case "RequestTimeTooSkewed":
		return advise(err, "this host's clock")
	case "AccessDenied", "AllAccessDisabled":
		return advise(err, config.S3AccessKeyIDKey+", "+config.S3SecretKey, "the permission to list, read, write and delete under "+config.RemoteURLKey)
	}
	if r.StatusCode == http.StatusNotImplemented && s.encryption != nil {
		return advise(err, config.S3EncryptionKey)
	}
	if r.StatusCode < http.StatusInternalServerError {
		return advise(err, config.S3EndpointKey, config.RemoteURLKey)
	}
	return err
}

// quote makes a server's text safe for logs and terminals.
func (s *s3) quote(text string) string {
	if s.config.AccessKeyID != "" {
		text = strings.NewReplacer(s.config.SecretAccessKey, "[hidden]", s.config.AccessKeyID, "[hidden]").Replace(text)
	}
	return fmt.Sprintf("%.300q", text)
}
