package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	kdc "github.com/jcmturner/gokrb5/v8/client"
	krb5 "github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/credentials"
	"github.com/jcmturner/gokrb5/v8/iana/nametype"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"

	"github.com/klamm/klamm/internal/security/sasl/renew"
)

// ticket is a ticket with its session key.
type ticket struct {
	client  principal
	ticket  messages.Ticket
	key     types.EncryptionKey
	expires time.Time
}

// ticketSource gets service tickets from the KDC. Like Java, it prefers the ticket cache to the
// keytab. It reads both anew each time, so they can be replaced.
type ticketSource struct {
	conf      *krb5.Config
	cachePath string   // empty without useTicketCache
	principal string   // the JAAS option; may be empty with a cache
	keys      *keyFile // nil without useKeyTab

	factor, jitter float64
	minPeriod      time.Duration
}

func newTicketSource(c Config) (*ticketSource, error) {
	conf, _, err := c.realms()
	if err != nil {
		return nil, err
	}
	s := &ticketSource{
		conf:      conf,
		principal: c.Module.Options["principal"],
		factor:    c.Keys.Fraction("sasl.kerberos.ticket.renew.window.factor"),
		jitter:    c.Keys.Fraction("sasl.kerberos.ticket.renew.jitter"),
		minPeriod: c.Keys.Duration("sasl.kerberos.min.time.before.relogin", time.Millisecond),
	}
	if c.Module.Bool("useTicketCache") {
		s.cachePath = cmp.Or(c.Module.Options["ticketCache"], os.Getenv("KRB5CCNAME"), "/tmp/krb5cc_"+strconv.Itoa(os.Getuid()))
		s.cachePath = strings.TrimPrefix(s.cachePath, "FILE:")
	}
	if s.cachePath != "" && !c.Module.Bool("useKeyTab") {
		_, err = s.readCache()
	} else {
		s.keys = new(keyFile)
		*s.keys, err = c.keyFile(conf)
	}
	return s, cmp.Or(err, c.Keys.Err())
}

// fetch takes at most gokrb5's timeout of 5 s for each request, KDC and transport.
func (s *ticketSource) fetch(service, host string) (credential renew.Credential[ticket], err error) {
	defer recoverAs(&err, "the KDC's response is malformed")
	t, err := s.grantingTicket()
	if err != nil {
		return credential, err
	}
	realm := cmp.Or(s.conf.ResolveRealm(host), t.client.realm)
	if realm != t.client.realm {
		if t, err = s.exchange(t, t.client.realm, grantingService(realm)); err != nil {
			return credential, err
		}
	}
	if t, err = s.exchange(t, realm, types.PrincipalName{NameType: nametype.KRB_NT_PRINCIPAL, NameString: []string{service, host}}); err != nil {
		return credential, err
	}
	wait := time.Duration(float64(time.Until(t.expires)) * (s.factor + s.jitter*rand.Float64()))
	return renew.Credential[ticket]{Value: t, RenewAt: time.Now().Add(max(wait, s.minPeriod)), Expires: t.expires}, checkKeyType(t.key)
}

func grantingService(realm string) types.PrincipalName {
	return types.PrincipalName{NameType: nametype.KRB_NT_SRV_INST, NameString: []string{"krbtgt", realm}}
}

func (s *ticketSource) connect(p principal, keys *keytab.Keytab) *kdc.Client {
	return kdc.NewWithKeytab(p.name.PrincipalNameString(), p.realm, keys, s.conf, kdc.DisablePAFXFAST(true))
}

// exchange trades a ticket-granting ticket for a ticket of the service.
func (s *ticketSource) exchange(granting ticket, realm string, service types.PrincipalName) (ticket, error) {
	c := s.connect(granting.client, keytab.New())
	defer c.Destroy() // ends the sessions that referrals start
	_, reply, err := c.TGSREQGenerateAndExchange(service, realm, granting.ticket, granting.key, false)
	return ticket{granting.client, reply.Ticket, reply.DecryptedEncPart.Key, reply.DecryptedEncPart.EndTime}, err
}

func (s *ticketSource) grantingTicket() (ticket, error) {
	if s.cachePath != "" {
		if t, err := s.readCache(); err == nil || s.keys == nil {
			return t, err
		}
	}
	keys, err := s.keys.load()
	if err != nil {
		return ticket{}, err
	}
	p := s.keys.principal
	reply, err := s.logIn(p, keys)
	if err != nil && adoptKeyVersion(keys, err) {
		reply, err = s.logIn(p, keys)
	}
	if err != nil {
		return ticket{}, fmt.Errorf("log in as %s with %s: %w", p, s.keys.path, err)
	}
	return ticket{p, reply.Ticket, reply.DecryptedEncPart.Key, reply.DecryptedEncPart.EndTime}, nil
}

func (s *ticketSource) logIn(p principal, keys *keytab.Keytab) (messages.ASRep, error) {
	request, err := messages.NewASReqForTGT(p.realm, s.conf, p.name)
	if err != nil {
		return messages.ASRep{}, err
	}
	request.ReqBody.EType = typesWithKeys(request.ReqBody.EType, keys, p)
	// gokrb5 would send an empty list, which RFC 4120 (5.4.1) forbids. ApacheDS then closes the connection.
	request.PAData = nil
	return s.connect(p, keys).ASExchange(p.realm, request, 0)
}

// missingVersion matches gokrb5's error for a reply whose key version is not in the keytab.
// The library returns neither the reply nor a typed error.
var missingVersion = regexp.MustCompile(`matching key not found in keytab.* kvno: ([1-9]\d*) `)

// adoptKeyVersion gives all keys the version that the KDC has used, if err names one. Like Java,
// klamm then tries the newest key, whatever version the keytab claims for it.
func adoptKeyVersion(keys *keytab.Keytab, err error) bool {
	match := missingVersion.FindStringSubmatch(err.Error())
	if match == nil {
		return false
	}
	version, err := strconv.ParseUint(match[1], 10, 32)
	for i := range keys.Entries {
		keys.Entries[i].KVNO = uint32(version)
	}
	return err == nil
}

// typesWithKeys moves the encryption types that the keytab has to the front, because the KDC
// encrypts its reply with the first one that it knows.
func typesWithKeys(wanted []int32, keys *keytab.Keytab, p principal) []int32 {
	var with, without []int32
	for _, kind := range wanted {
		if _, _, err := keys.GetEncryptionKey(p.name, p.realm, 0, kind); err == nil {
			with = append(with, kind)
		} else {
			without = append(without, kind)
		}
	}
	return append(with, without...)
}

func (s *ticketSource) readCache() (ticket, error) {
	t, err := readCache(s.cachePath)
	switch {
	case err != nil:
	case s.principal != "" && !t.client.equal(parsePrincipal(s.principal, s.conf)):
		err = fmt.Errorf("it belongs to %s, not to %s", t.client, s.principal)
	case !time.Now().Before(t.expires):
		err = fmt.Errorf("the ticket expired at %s", t.expires.UTC().Format(time.RFC3339))
	}
	if err != nil {
		return ticket{}, fmt.Errorf("ticket cache %s: %w; run kinit with a cache of the type FILE", s.cachePath, err)
	}
	return t, nil
}

func readCache(path string) (t ticket, err error) {
	defer recoverAs(&err, "the file is damaged")
	cache, err := credentials.LoadCCache(path)
	if err != nil {
		return t, err
	}
	t.client = principal{cache.GetClientPrincipalName(), cache.GetClientRealm()}
	entry, ok := cache.GetEntry(grantingService(t.client.realm))
	if !ok {
		return t, errors.New("it has no ticket-granting ticket")
	}
	t.key, t.expires = entry.Key, entry.EndTime
	err = t.ticket.Unmarshal(entry.Ticket)
	return t, err
}
