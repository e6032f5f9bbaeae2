package kerberos

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	krb5 "github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/login"
	"github.com/klamm/klamm/internal/security/sasl/jaas"
	"github.com/klamm/klamm/internal/security/sasl/settings"
)

// integration/security tests with a KDC and other implementations. These tests issue their own tickets.

const aes = etypeID.AES128_CTS_HMAC_SHA1_96

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func expectError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got the error %v, want %q", err, want)
	}
}

func named(text string) principal { return parsePrincipal(text, krb5.New()) }

func write(t testing.TB, dir, name, content string) string {
	path := filepath.Join(dir, name)
	check(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// realm is a server's configuration, and the keys with which a KDC would issue its tickets.
type realm struct {
	Config
	keys   *keytab.Keytab
	server login.Mechanism
}

func newRealm(t testing.TB) *realm {
	r, dir := &realm{keys: keytab.New()}, t.TempDir()
	for _, name := range []string{"kafka/host", "HTTP/host"} {
		check(t, r.keys.AddEntry(name, "A.TEST", "secret", time.Now(), 1, aes))
	}
	data, err := r.keys.Marshal()
	check(t, err)
	r.Config = Config{
		Keys:       settings.New(config.FromMap(nil), "INNER", Name),
		Module:     jaas.Module{Options: map[string]string{"useKeyTab": "true", "keyTab": write(t, dir, "keytab", string(data)), "principal": "kafka/host"}},
		Properties: map[string]string{"java.security.krb5.conf": write(t, dir, "krb5.conf", "[libdefaults]\ndefault_realm = A.TEST\n")},
	}
	r.server, err = NewServer(r.Config)
	check(t, err)
	return r
}

func (r *realm) issue(t testing.TB, client, service string, life time.Duration) ticket {
	c, start := named(client), time.Now().UTC().Add(-time.Hour)
	end := time.Now().UTC().Add(life)
	issued, key, err := messages.NewTicket(c.name, c.realm, named(service).name, "A.TEST", types.NewKrbFlags(), r.keys, aes, 1, start, start, end, end)
	check(t, err)
	return ticket{client: c, ticket: issued, key: key}
}

func present(t testing.TB, tk ticket, change func(*types.Authenticator)) (session, []byte) {
	a, err := tk.authenticator()
	check(t, err)
	if change != nil {
		change(&a)
	}
	message, err := tk.request(a)
	check(t, err)
	return session{a.SubKey, a.SeqNumber}, message
}

func TestExchange(t *testing.T) {
	r := newRealm(t)
	tk := r.issue(t, "alice/admin@A.TEST", "kafka/host", time.Hour)
	begin := func() (exchange login.Exchange, request, offer, choice []byte) {
		s, request := present(t, tk, nil)
		exchange = r.server.Start()
		offer, _, err := exchange.Step(t.Context(), request)
		check(t, err)
		_, choice, err = s.Challenge(offer)
		check(t, err)
		return exchange, request, offer, choice
	}
	exchange, request, _, choice := begin()
	if _, id, err := exchange.Step(t.Context(), choice); err != nil || *id != (login.Identity{Principal: "User:alice"}) {
		t.Errorf("got %+v, %v", id, err)
	}
	_, _, err := r.server.Start().Step(t.Context(), request)
	expectError(t, err, "replay")

	exchange, _, _, _ = begin()
	_, _, err = exchange.Step(t.Context(), choice)
	expectError(t, err, "wrong checksum")

	exchange, _, offer, _ := begin()
	_, _, err = exchange.Step(t.Context(), offer)
	expectError(t, err, "malformed GSSAPI wrap token")

	exchange, _, _, choice = begin()
	rotated := slices.Concat(choice[:16], choice[len(choice)-12:], choice[16:len(choice)-12])
	rotated[7] = 12
	if _, id, err := exchange.Step(t.Context(), rotated); id == nil {
		t.Errorf("a rotated token: %v", err)
	}
}

func TestRefusedTickets(t *testing.T) {
	r := newRealm(t)
	for _, test := range []struct {
		want, client, service string
		life                  time.Duration
		change                func(*types.Authenticator)
	}{
		{want: "no key of kafka/host@A.TEST", service: "HTTP/host"},
		{want: "expired", life: -10 * time.Minute},
		{want: "no rule", client: "alice@B.TEST"},
		{want: "another principal", client: "alice@B.TEST", change: func(a *types.Authenticator) { a.CRealm = "A.TEST" }},
		{want: "another principal", change: func(a *types.Authenticator) { a.CName = named("admin").name }},
		{want: "clock differs", change: func(a *types.Authenticator) { a.CTime = a.CTime.Add(10 * time.Minute) }},
		{want: "not made for GSSAPI", change: func(a *types.Authenticator) { a.Cksum.Checksum = []byte{1} }},
		{want: "AES keys", change: func(a *types.Authenticator) { a.SubKey.KeyType = etypeID.RC4_HMAC }},
	} {
		_, message := present(t, r.issue(t, cmp.Or(test.client, "alice@A.TEST"), cmp.Or(test.service, "kafka/host"), test.life), test.change)
		_, _, err := r.server.Start().Step(t.Context(), message)
		expectError(t, err, test.want)
	}
}

func TestTicketOfAnotherKeyVersion(t *testing.T) {
	r := newRealm(t)
	tk := r.issue(t, "alice@A.TEST", "kafka/host", time.Hour)
	tk.ticket.EncPart.KVNO = 2
	_, message := present(t, tk, nil)
	_, _, err := r.server.Start().Step(t.Context(), message)
	check(t, err)
}

func TestWeakTicketsNeedAllowWeakCrypto(t *testing.T) {
	r := newRealm(t)
	check(t, r.keys.AddEntry("kafka/host", "A.TEST", "secret", time.Now(), 1, etypeID.RC4_HMAC))
	data, err := r.keys.Marshal()
	check(t, err)
	r.Module.Options["keyTab"] = write(t, t.TempDir(), "keytab", string(data))
	// Active Directory encrypts a ticket with RC4 even if its session key is AES.
	tk := r.issue(t, "alice@A.TEST", "kafka/host", time.Hour)
	plain, err := crypto.DecryptEncPart(tk.ticket.EncPart, r.keys.Entries[0].Key, keyusage.KDC_REP_TICKET)
	check(t, err)
	tk.ticket.EncPart, err = crypto.GetEncryptedData(plain, r.keys.Entries[2].Key, keyusage.KDC_REP_TICKET, 1)
	check(t, err)
	for file, allowed := range map[string]bool{"rhel9.conf": false, "weak-crypto.conf": true} {
		r.Properties["java.security.krb5.conf"] = filepath.Join("testdata", file)
		mechanism, err := NewServer(r.Config)
		check(t, err)
		_, message := present(t, tk, nil)
		_, _, err = mechanism.Start().Step(t.Context(), message)
		if findings := mechanism.(*server).Findings(t.Context()); (err == nil) != allowed || (len(findings) == 0) != allowed {
			t.Errorf("%s: got %v and the findings %v", file, err, findings)
		} else if !allowed {
			expectError(t, err, "weak encryption type 23")
		}
	}
}

// integration/security records what Java reads from the files.
func TestReadsConfigurationsAsJavaDoes(t *testing.T) {
	verdicts, err := os.ReadFile("testdata/verdicts.txt")
	check(t, err)
	for line := range strings.Lines(string(verdicts)) {
		file, want, _ := strings.Cut(strings.TrimSpace(line), " ")
		conf, skipped, err := loadRealms(filepath.Join("testdata", file))
		check(t, err)
		got := conf.LibDefaults.DefaultRealm + " "
		for _, r := range conf.Realms {
			if r.Realm == conf.LibDefaults.DefaultRealm {
				got += strings.Join(r.KDC, ",")
			}
		}
		if got += fmt.Sprint(" rc4=", conf.LibDefaults.AllowWeakCrypto); got != want {
			t.Errorf("%s: got %q, want %q", file, got, want)
		}
		if (len(skipped) > 0) != (file == "invalid-value.conf") {
			t.Errorf("%s: skipped %v", file, skipped)
		}
	}
}

func TestKDCsAreLookedUpInTheDNSByDefault(t *testing.T) {
	for setting, want := range map[string]bool{"": true, "dns_lookup_kdc = false": false, "dns_lookup_kdc = on": true} {
		path := filepath.Join(t.TempDir(), "krb5.conf")
		check(t, os.WriteFile(path, []byte("[libdefaults]\ndefault_realm = A\n"+setting), 0o600))
		conf, _, err := loadRealms(path)
		check(t, err)
		if got := conf.LibDefaults.DNSLookupKDC; got != want {
			t.Errorf("with %q, the lookup is %v", setting, got)
		}
	}
}

func FuzzProfile(f *testing.F) {
	f.Add("[realms]\nA = { kdc = a }\nB =\n{\nx = {\n}\n}*\n}")
	f.Fuzz(func(t *testing.T, text string) {
		var p profile
		for line := range strings.Lines(text) {
			p.addLine(line)
		}
		for _, r := range p.relations {
			if len(r.path) < 2 || len(r.path) > 3 {
				t.Errorf("got the path %q", r.path)
			}
		}
	})
}

func TestReplayCacheRemembersForTwiceTheSkew(t *testing.T) {
	var cache replayCache
	start := time.Now()
	for minute := range 40 {
		now := start.Add(time.Duration(minute) * time.Minute)
		if !cache.add([]byte{byte(minute)}, now, 5*time.Minute) || cache.add([]byte{byte(max(minute-10, 0))}, now, 5*time.Minute) {
			t.Fatalf("wrong answer in minute %d", minute)
		}
	}
	if n := len(cache.current) + len(cache.previous); n > 22 {
		t.Errorf("the cache holds %d entries", n)
	}
}

func TestBadFilesAreNamedButNotQuoted(t *testing.T) {
	r := newRealm(t)
	options := r.Module.Options
	options["principal"] = "kafka/other"
	_, err := NewServer(r.Config)
	expectError(t, err, "has no key of kafka/other@A.TEST")

	options["keyTab"] = write(t, t.TempDir(), "keytab", "\x05\x02\x00\x00\x01\x00S3cret")
	_, err = NewServer(r.Config)
	if want := options["keyTab"] + " is not a keytab, or is damaged"; err == nil || err.Error() != want {
		t.Errorf("got %q", err)
	}

	_, err = NewClient(r.Config)
	expectError(t, err, "sasl.kerberos.service.name is not set")
	r.Module.Options = map[string]string{"serviceName": "kafka", "useTicketCache": "true", "ticketCache": write(t, t.TempDir(), "cache", "\x05\x04\x00\x00\x00\x00\x00\x00\x00\x00\x00\x01\x00\xff\xff\xff")}
	_, err = NewClient(r.Config)
	expectError(t, err, "the file is damaged; run kinit")
}

func TestRealmsFromIncludesAndProperties(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, "b.conf", "[realms]\nB.TEST = {\nkdc = b\n}\n")
	write(t, dir, "b.conf~", "[realms]\nOLD.TEST = {\nkdc = b\n}\n")
	conf, _, err := Config{Properties: map[string]string{
		"java.security.krb5.conf":  write(t, dir, "main.ini", "includedir "+dir+"\n[realms]\nA.TEST = {\nkdc = a\n}\n"),
		"java.security.krb5.realm": "C.TEST", "java.security.krb5.kdc": "c1:c2:99:c3",
	}}.realms()
	check(t, err)
	var got []string
	for _, r := range conf.Realms {
		got = append(got, r.Realm+"="+strings.Join(r.KDC, ","))
	}
	if want := []string{"B.TEST=b:88", "A.TEST=a:88", "C.TEST=c1:88,c2:99,c3:88"}; !slices.Equal(got, want) || conf.LibDefaults.DefaultRealm != "C.TEST" {
		t.Errorf("got %q", got)
	}
}

func TestRules(t *testing.T) {
	all, err := parseRules([]string{
		`RULE:[1:$1@$0](.*@B\.TEST)s/@.*///L`, `RULE:[2:$1.$2](app\..*)s/[.-]/_/g/U`, `RULE:[2:$1](db)`, `RULE:[1:$1@$0](raw@.*)`, "DEFAULT",
	}, "A.TEST")
	check(t, err)
	for name, want := range map[string]string{
		"Alice@B.TEST": "alice", "app/x-y@C.TEST": "APP_X_Y", "db/host@C.TEST": "db", "Bob/host@A.TEST": "Bob",
		"bob@C.TEST": "", "raw@A.TEST": "", "a/b/c@A.TEST": "",
	} {
		if got, err := all.userName(named(name)); got != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, want)
		}
	}
	for _, text := range []string{"default", "RULE:[1:$2]", "RULE:[1:$]", "RULE:[1:$1]([)", "RULE:[1:$1]s/a/$1/", "RULE:[1:$1]x"} {
		_, err := parseRules([]string{text}, "")
		expectError(t, err, rulesKey)
	}
}

func FuzzRules(f *testing.F) {
	f.Add(`RULE:[2:$1@$0](.*@A)s/(a)@.*/$1/g/L`, "a/b@A")
	f.Fuzz(func(t *testing.T, text, name string) {
		if all, err := parseRules([]string{text}, "A"); err == nil {
			if user, err := all.userName(named(name)); err == nil && isNotSimple(user) {
				t.Errorf("got the user %q", user)
			}
		}
	})
}

// FuzzMessages checks that no second message completes a login: the fuzzer lacks the key.
func FuzzMessages(f *testing.F) {
	r := newRealm(f)
	s, request := present(f, r.issue(f, "alice@A.TEST", "kafka/host", time.Hour), nil)
	offer, err := acceptor.wrapLayers(s.key, 1)
	check(f, err)
	f.Add(request, offer)
	f.Add(request[:40], bytes.Repeat([]byte{5, 4, 0, 0xff}, 5))
	f.Fuzz(func(t *testing.T, first, second []byte) {
		exchange := r.server.Start()
		for _, message := range [][]byte{first, second} {
			if _, id, _ := exchange.Step(t.Context(), message); id != nil {
				t.Fatalf("accepted %x", message)
			}
		}
		if initiator.verifyLayers(s.key, second) == nil {
			t.Fatalf("accepted %x", second)
		}
	})
}
