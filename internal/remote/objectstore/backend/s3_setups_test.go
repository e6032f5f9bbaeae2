package backend

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/storetest"
)

func TestFirstRequestGoesToTheEnvironmentsRegion(t *testing.T) {
	for _, c := range []struct{ variable, configured, accepted, want string }{
		{"AWS_REGION=eu-west-1", "", "eu-west-1", "eu-west-1"},
		{"AWS_DEFAULT_REGION=eu-west-2", "", "eu-west-2", "eu-west-2"},
		{"AWS_REGION=eu-west-1", "eu-north-1", "eu-north-1", "eu-north-1"},
		{"AWS_REGION=eu-west-1", "", "us-east-1", "eu-west-1 us-east-1"},
	} {
		setAWS(t, c.variable)
		cfg := configFor("http://127.0.0.1")
		cfg.Region = c.configured
		var regions []string
		withConfig(t, cfg, func(w http.ResponseWriter, r *http.Request) {
			region := strings.Split(r.Header.Get("Authorization"), "/")[2]
			if regions = append(regions, region); region == c.accepted {
				respond(200, emptyListing)(w, r)
			} else {
				respond(403, "<Error><Code>SignatureDoesNotMatch</Code></Error>")(w, r)
			}
		}, func(t *testing.T, s *s3) { storetest.WantKeys(t, s, objectstore.Query{}, "") })
		if got := strings.Join(regions, " "); got != c.want {
			t.Errorf("%+v: the requests went to %s", c, got)
		}
	}
}

func TestAddressing(t *testing.T) {
	const fips = "s3-fips.us-east-1.amazonaws.com"
	for _, c := range []struct{ host, addressing, want string }{
		{"store.invalid", "auto", "store.invalid/bucket/"},
		{"store.invalid", "virtual", "bucket.store.invalid/"},
		{fips, "auto", "bucket." + fips + "/"},
		{fips, "path", fips + "/bucket/"},
		{"s3.us-east-1.amazonaws.com", "auto", "bucket.s3.us-east-1.amazonaws.com/"},
		{"s3.dualstack.us-east-1.amazonaws.com", "auto", "bucket.s3.dualstack.us-east-1.amazonaws.com/"},
	} {
		cfg := configFor("http://" + c.host)
		cfg.Addressing = c.addressing
		withConfig(t, cfg, func(w http.ResponseWriter, r *http.Request) {
			if got := r.Host + r.URL.Path; got != c.want {
				t.Errorf("%+v: the request is for %s", c, got)
			}
			respond(200, emptyListing)(w, r)
		}, func(t *testing.T, s *s3) { storetest.WantKeys(t, s, objectstore.Query{}, "") })
	}
}

func TestRequiredEncryption(t *testing.T) {
	for _, c := range []struct{ method, key, want string }{{"AES256", "", "<nil>"}, {"aws:kms", "alias/k", "<nil>"}, {"", "", config.S3EncryptionKey}} {
		cfg := configFor("http://127.0.0.1")
		cfg.Encryption, cfg.KMSKey = c.method, c.key
		withConfig(t, cfg, func(w http.ResponseWriter, r *http.Request) {
			method, key := r.Header.Get("X-Amz-Server-Side-Encryption"), r.Header.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id")
			if method == "" || method != c.method || key != c.key {
				respond(403, "<Error><Code>AccessDenied</Code></Error>")(w, r)
			} else {
				respond(200, "", "ETag", "1")(w, r)
			}
		}, func(t *testing.T, s *s3) {
			assumeProbed(s)
			for _, err := range []error{s.Put(t.Context(), "k", objectstore.Bytes(nil)), s.CheckWrite(t.Context())} {
				if !strings.Contains(fmt.Sprint(err), c.want) {
					t.Errorf("%+v: got %v", c, err)
				}
			}
		})
	}
}

func TestAStoreWithoutEncryptionNamesTheSetting(t *testing.T) {
	cfg := configFor("http://127.0.0.1")
	cfg.Encryption = "AES256"
	withConfig(t, cfg, respond(501, "<Error><Code>NotImplemented</Code></Error>"), func(t *testing.T, s *s3) {
		assumeProbed(s)
		if err := s.CheckWrite(t.Context()); !strings.Contains(fmt.Sprint(err), config.S3EncryptionKey) {
			t.Errorf("got %v, want the advice to check %s", err, config.S3EncryptionKey)
		}
	})
}

func TestErrorsOfTheSourceNameItsKeys(t *testing.T) {
	cfg := configFor("http://127.0.0.1")
	cfg.IsSource = true
	withConfig(t, cfg, respond(403, "<Error><Code>SignatureDoesNotMatch</Code></Error>"), func(t *testing.T, s *s3) {
		storetest.WantUnusable(t, s, "klamm.remote.source.s3.secret.access.key")
	})
	storetest.WantUnusable(t, mustOpen(t, Config{URL: "file://" + t.TempDir() + "/missing", IsSource: true}), "klamm.remote.source.url")
}
