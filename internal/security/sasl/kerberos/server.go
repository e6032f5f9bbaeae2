package kerberos

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana"
	"github.com/jcmturner/gokrb5/v8/iana/asnAppTag"
	"github.com/jcmturner/gokrb5/v8/iana/chksumtype"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/iana/msgtype"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"

	"github.com/klamm/klamm/internal/base/finding"
	"github.com/klamm/klamm/internal/base/login"
)

const (
	malformedRequest = "malformed GSSAPI message: expected a Kerberos 5 service ticket"
	useAES           = "make the KDC use AES for the principal, or set allow_weak_crypto = true in krb5.conf"
)

type server struct {
	service keyFile
	rules   rules
	skew    time.Duration
	// allowWeak is allow_weak_crypto, without which Java refuses tickets in RC4 and 3DES.
	allowWeak bool
	findings  []finding.Finding
}

// NewServer returns the mechanism of a listener.
func NewServer(c Config) (login.Mechanism, error) {
	conf, skipped, err := c.realms()
	if err != nil {
		return nil, err
	}
	s := &server{skew: conf.LibDefaults.Clockskew, allowWeak: conf.LibDefaults.AllowWeakCrypto}
	if s.service, err = c.keyFile(conf); err != nil {
		return nil, err
	}
	if s.rules, err = parseRules(c.Keys.List(rulesKey), conf.LibDefaults.DefaultRealm); err != nil {
		return nil, err
	}
	weak := s.checkKeyTypes()
	c.logFindings(weak)
	s.findings = append(skipped, weak...)
	return s, c.Keys.Err()
}

// checkKeyTypes reports a keytab that suggests that the KDC issues tickets which are refused.
func (s *server) checkKeyTypes() []finding.Finding {
	keys, err := s.service.load()
	if err != nil {
		return nil // every login reports it
	}
	var hasAES, hasWeak bool
	for _, entry := range keys.Entries {
		hasAES = hasAES || slices.Contains(aesTypes, entry.Key.KeyType)
		hasWeak = hasWeak || entry.Key.KeyType == etypeID.RC4_HMAC || entry.Key.KeyType == etypeID.DES3_CBC_SHA1_KD
	}
	switch {
	case hasWeak && !s.allowWeak:
		return []finding.Finding{finding.New(finding.Warning, "%s has an RC4 or 3DES key of %s, but tickets that are encrypted with it are refused; %s",
			s.service.path, s.service.principal, useAES)}
	case !hasAES:
		return []finding.Finding{finding.New(finding.Warning, "%s has no AES key of %s, and klamm accepts only AES session keys; enable AES for the principal",
			s.service.path, s.service.principal)}
	}
	return nil
}

var _ login.Checked = (*server)(nil)

// Findings reports the skipped settings of krb5.conf, and keys of weak types.
func (s *server) Findings(context.Context) []finding.Finding { return s.findings }

func (*server) Name() string            { return Name }
func (s *server) Start() login.Exchange { return &exchange{server: s} }

type state int8

const (
	awaitingTicket state = iota
	awaitingEmpty        // after AP-REP
	awaitingLayer
	finished
)

type exchange struct {
	server   *server
	state    state
	client   string // the Kerberos principal, once the ticket is decrypted
	user     string
	key      types.EncryptionKey
	sequence int64
}

func (e *exchange) Step(_ context.Context, message []byte) (reply []byte, id *login.Identity, err error) {
	switch e.state {
	case awaitingTicket:
		reply, err = e.accept(message)
	case awaitingEmpty:
		reply, err = e.offerLayers()
	case awaitingLayer:
		err = initiator.verifyLayers(e.key, message)
		e.state, id = finished, &login.Identity{Principal: login.User(e.user)}
	case finished:
		err = errors.New("a GSSAPI message after the end of the exchange")
	}
	if err != nil {
		e.state = finished
		return nil, nil, login.Refuse(Name, e.client, err)
	}
	return reply, id, nil
}

func (e *exchange) accept(message []byte) (reply []byte, err error) {
	defer recoverAs(&err, malformedRequest)
	request := &messages.APReq{}
	if body, ok := unframe(requestToken, message); !ok || request.Unmarshal(body) != nil {
		return nil, errors.New(malformedRequest)
	}
	if err := e.server.openTicket(&request.Ticket); err != nil {
		return nil, err
	}
	ticket := &request.Ticket.DecryptedEncPart
	client := principal{ticket.CName, ticket.CRealm}
	e.client = client.String()
	if err := e.server.checkAuthenticator(request, client); err != nil {
		return nil, err
	}
	authenticator := &request.Authenticator
	e.key, e.sequence = ticket.Key, authenticator.SeqNumber
	if len(authenticator.SubKey.KeyValue) > 0 {
		e.key = authenticator.SubKey
	}
	if err := checkKeyType(e.key); err != nil {
		return nil, err
	}
	if e.user, err = e.server.rules.userName(client); err != nil {
		return nil, err
	}
	if binary.LittleEndian.Uint32(authenticator.Cksum.Checksum[flagsOffset:])&gssapi.ContextFlagMutual == 0 {
		return e.offerLayers()
	}
	e.state = awaitingEmpty
	return mutualReply(authenticator, ticket.Key)
}

// openTicket decrypts a ticket. Like Kafka, it does not check the client's address.
func (s *server) openTicket(ticket *messages.Ticket) error {
	keys, err := s.service.load()
	if err != nil {
		return err
	}
	kind := ticket.EncPart.EType
	if !s.allowWeak && !slices.Contains(aesTypes, kind) {
		return fmt.Errorf("the ticket has the weak encryption type %d; %s", kind, useAES)
	}
	// The ticket's name and key version are not authenticated, so only the key decides. The name
	// may be an alias, and a keytab that was made from a password often has another version.
	for _, entry := range keys.Entries {
		if entry.Key.KeyType == kind && ticket.Decrypt(entry.Key) == nil {
			return nil
		}
	}
	return fmt.Errorf("no key of %s in %s decrypts the ticket, which is for %.256q with key version %d and encryption type %d",
		s.service.principal, s.service.path, principal{ticket.SName, ticket.Realm}, ticket.EncPart.KVNO, kind)
}

func (s *server) checkAuthenticator(request *messages.APReq, client principal) error {
	if ok, err := request.Ticket.Valid(s.skew); !ok {
		return err
	}
	if request.DecryptAuthenticator(request.Ticket.DecryptedEncPart.Key) != nil {
		return errors.New("the ticket's session key does not decrypt the authenticator")
	}
	a, now := &request.Authenticator, time.Now()
	switch offset := now.Sub(a.CTime).Abs(); {
	case !client.equal(principal{a.CName, a.CRealm}):
		return errors.New("the authenticator names another principal than the ticket")
	case offset > s.skew:
		return fmt.Errorf("the client's clock differs by %s, more than the clockskew of %s", offset.Round(time.Second), s.skew)
	case a.Cksum.CksumType != chksumtype.GSSAPI || len(a.Cksum.Checksum) < checksumBytes:
		return errors.New("the authenticator was not made for GSSAPI")
	case !replays.add(request.EncryptedAuthenticator.Cipher, now, s.skew):
		return errors.New("the authenticator is a replay")
	}
	return nil
}

func (e *exchange) offerLayers() ([]byte, error) {
	e.state = awaitingLayer
	return acceptor.wrapLayers(e.key, e.sequence)
}

// mutualReply returns AP-REP. The server counts from the client's sequence number, as it does
// without mutual authentication.
func mutualReply(a *types.Authenticator, sessionKey types.EncryptionKey) ([]byte, error) {
	part := messages.EncAPRepPart{CTime: a.CTime, Cusec: a.Cusec, SequenceNumber: a.SeqNumber}
	sealed, err := seal(part, asnAppTag.EncAPRepPart, sessionKey, keyusage.AP_REP_ENCPART)
	if err != nil {
		return nil, err
	}
	reply, err := marshal(messages.APRep{PVNO: iana.PVNO, MsgType: msgtype.KRB_AP_REP, EncPart: sealed}, asnAppTag.APREP)
	return frame(replyToken, reply), err
}
