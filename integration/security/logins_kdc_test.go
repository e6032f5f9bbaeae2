//go:build integration

package security

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/rawconn"
	"github.com/klamm/klamm/internal/security/certs/certstest"
)

const (
	realm            = "KLAMM.TEST"
	servicePrincipal = "kafka/localhost"
	kerberosPackages = "apt-get install krb5-kdc krb5-admin-server krb5-user libsasl2-modules-gssapi-mit"
)

// kdc is an MIT KDC that serves TCP on the loopback interface. Its clients make no DNS lookups.
type kdc struct {
	t   *testing.T
	dir string
}

func startKDC(t *testing.T) *kdc {
	t.Helper()
	k, address := &kdc{t, t.TempDir()}, "127.0.0.1:"+harness.FreePort(t)
	certstest.WriteFile(t, k.path("krb5.conf"), fmt.Appendf(nil, `[libdefaults]
default_realm = %[1]s
dns_lookup_kdc = false
dns_lookup_realm = false
dns_uri_lookup = false
dns_canonicalize_hostname = false
rdns = false
qualify_shortname = ""
udp_preference_limit = 1
[realms]
%[1]s = {
  kdc = %[2]s
}
[domain_realm]
localhost = %[1]s
`, realm, address))
	certstest.WriteFile(t, k.path("kdc.conf"), fmt.Appendf(nil, `[kdcdefaults]
kdc_listen = ""
kdc_tcp_listen = %[2]s
[realms]
%[1]s = {
  database_name = %[3]s/principal
  key_stash_file = %[3]s/stash
  default_principal_flags = +preauth
}
[logging]
default = FILE:%[3]s/log
`, realm, address, k.dir))
	k.run("kdb5_util", "create", "-s", "-P", "master-S3cret")
	k.add(servicePrincipal)
	k.add("alice")
	harness.StartProcess(t, "krb5kdc", k.command("krb5kdc", "-n"), func(string) {})
	if !check.Poll(t, patience, 10*time.Millisecond, func() bool { return rawconn.Accepts(address) }) {
		t.Fatalf("the KDC does not start:\n%s", k.log())
	}
	return k
}

func (k *kdc) path(name string) string { return filepath.Join(k.dir, name) }

func (k *kdc) keytab(principal string) string { return k.path(filepath.Base(principal) + ".keytab") }

// env returns a command prefix that points MIT's library, klamm and the Kafka launcher at the KDC.
func (k *kdc) env(javaOptions ...string) []string {
	options := strings.Join(append(javaOptions, "-Djava.security.krb5.conf="+k.path("krb5.conf")), " ")
	return []string{
		"env", "KRB5_CONFIG=" + k.path("krb5.conf"), "KRB5_KDC_PROFILE=" + k.path("kdc.conf"), "KRB5CCNAME=FILE:" + k.path("cache"),
		"KAFKA_OPTS=" + options, "KAFKA_JVM=-XX:+UseSerialGC -XX:TieredStopAtLevel=1 " + options,
	}
}

func (k *kdc) command(program string, args ...string) []string {
	path, err := exec.LookPath("/usr/sbin/" + program) // only root has it on the PATH
	if err != nil {
		path = harness.Need(k.t, program, kerberosPackages)
	}
	return append(append(k.env(), path), args...)
}

func (k *kdc) run(program string, args ...string) {
	k.t.Helper()
	check.Output(k.t, "", k.command(program, args...)...)
}

// add creates a principal and its keytab.
func (k *kdc) add(principal string, options ...string) {
	k.run("kadmin.local", append(append([]string{"addprinc", "-randkey"}, options...), principal)...)
	k.rekey(principal)
}

// rekey gives a principal new keys, and adds them to its keytab.
func (k *kdc) rekey(principal string, options ...string) {
	k.run("kadmin.local", append(append([]string{"ktadd", "-k", k.keytab(principal)}, options...), principal)...)
}

// kinit fills the ticket cache.
func (k *kdc) kinit(principal string) { k.run("kinit", "-k", "-t", k.keytab(principal), principal) }

func (k *kdc) log() string {
	text, _ := os.ReadFile(k.path("log")) // missing until the first line
	return string(text)
}
