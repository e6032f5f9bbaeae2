package backend

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/objectstore/storetest"
)

// setAWS replaces all of AWS's variables, and hides the user's profiles.
func setAWS(t *testing.T, variables ...string) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	t.Setenv("HOME", t.TempDir())
	for _, variable := range variables {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
}

// keyService issues numbered keys that last 100 s. It is the client's transport, so it sees each
// request, and none reaches a network.
type keyService struct {
	down   bool
	issued int
	hosts  []string
}

func (k *keyService) RoundTrip(r *http.Request) (*http.Response, error) {
	k.hosts = append(k.hosts, r.URL.Host)
	if k.down {
		return nil, errors.New("the service is down")
	}
	w := httptest.NewRecorder()
	if strings.HasSuffix(r.URL.Path, "/keys") {
		k.issued++
		fmt.Fprintf(w, `{"Code":"Success","AccessKeyId":"id-%d","SecretAccessKey":"s","Expiration":%q}`, k.issued, time.Now().Add(100*time.Second).Format(time.RFC3339))
	} else {
		io.WriteString(w, "keys") // the instance's token, and the name of its role
	}
	return w.Result(), nil
}

func (k *keyService) credentials(c Config) *credentials.Credentials {
	return credentials.New(newChain(c, &http.Client{Transport: k}))
}

const (
	containerOnLoopback = "AWS_CONTAINER_CREDENTIALS_FULL_URI=http://127.0.0.1:1/keys"
	instanceOnLoopback  = "AWS_EC2_METADATA_SERVICE_ENDPOINT=http://127.0.0.1:2/"
)

func TestSourcesOfKeys(t *testing.T) {
	file := filepath.Join(t.TempDir(), "credentials")
	const profiles = "[default]\naws_access_key_id=usual\naws_secret_access_key=s\n[ops]\naws_access_key_id=ops\naws_secret_access_key=s\n"
	storetest.WantError(t, os.WriteFile(file, []byte(profiles), 0o600), nil)
	storetest.WantError(t, os.WriteFile(file+".bad", []byte("[default]\naws_secret_access_key HUSH\n"), 0o600), nil)
	withProfiles := "AWS_SHARED_CREDENTIALS_FILE=" + file
	for name, c := range map[string]struct {
		variables  []string
		command    bool
		want, host string
	}{
		"instance":             {want: "id-1", host: "127.0.0.1:2"},
		"disabled instance":    {variables: []string{"AWS_EC2_METADATA_DISABLED=TRUE"}, want: "AWS_EC2_METADATA_DISABLED is set"},
		"container":            {variables: []string{containerOnLoopback, "AWS_EC2_METADATA_DISABLED=true"}, want: "id-1", host: "127.0.0.1:1"},
		"container with HTTPS": {variables: []string{"AWS_CONTAINER_CREDENTIALS_FULL_URI=https://keys.invalid/keys"}, want: "id-1", host: "keys.invalid"},
		"default profile":      {variables: []string{withProfiles}, command: true, want: "usual"},
		"named profile":        {variables: []string{withProfiles, "AWS_PROFILE=ops"}, command: true, want: "ops"},
		"missing profile":      {variables: []string{withProfiles, "AWS_PROFILE=typo"}, command: true, want: `the profile "typo"`},
		"malformed profile":    {variables: []string{withProfiles + ".bad", "AWS_PROFILE=default"}, command: true, want: "malformed"},
		"no profiles":          {command: true, want: "id-1", host: "127.0.0.1:2"},
		"broker with profiles": {variables: []string{withProfiles, "AWS_PROFILE=ops"}, want: "id-1", host: "127.0.0.1:2"},
	} {
		t.Run(name, func(t *testing.T) {
			setAWS(t, append(c.variables, instanceOnLoopback)...)
			service := new(keyService)
			keys, err := service.credentials(Config{ForCommand: c.command}).GetWithContext(nil)
			if got := fmt.Sprint(keys.AccessKeyID, err); !strings.Contains(got, c.want) || strings.Contains(got, "HUSH") {
				t.Errorf("got %s, want %s", got, c.want)
			}
			for _, host := range service.hosts {
				if host != c.host {
					t.Errorf("asked %s", host)
				}
			}
		})
	}
}

func TestValidKeysOutlastTheirService(t *testing.T) {
	setAWS(t, containerOnLoopback)
	withServer(t, respond(200, emptyListing), func(t *testing.T, s *s3) {
		service := new(keyService)
		s.credentials = service.credentials(Config{})
		storetest.WantKeys(t, s, objectstore.Query{}, "")
		service.down = true
		for range 99 {
			time.Sleep(time.Second)
			storetest.WantKeys(t, s, objectstore.Query{}, "")
		}
		if len(service.hosts) != 2 {
			t.Errorf("asked for keys %d times, want one refresh", len(service.hosts))
		}
		time.Sleep(time.Second)
		storetest.WantUnusable(t, s, "the service is down")
		service.down = false
		time.Sleep(credentialsTimeout)
		storetest.WantKeys(t, s, objectstore.Query{}, "")
	})
}

func TestRefusedKeysAreRenewed(t *testing.T) {
	setAWS(t, containerOnLoopback)
	withServer(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.Header.Get("Authorization"), "id-1/") {
			respond(400, "<Error><Code>ExpiredToken</Code></Error>")(w, r)
		} else {
			respond(200, emptyListing)(w, r)
		}
	}, func(t *testing.T, s *s3) {
		service := new(keyService)
		s.credentials = service.credentials(Config{})
		storetest.WantUnusable(t, s, "ExpiredToken")
		time.Sleep(credentialsTimeout)
		storetest.WantKeys(t, s, objectstore.Query{}, "")
		if service.issued != 2 {
			t.Errorf("got keys %d times", service.issued)
		}
	})
}
