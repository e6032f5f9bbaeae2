package kerberos

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"strings"
	"sync"

	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana/chksumtype"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/klamm/klamm/internal/security/sasl/renew"
)

type client struct {
	service string
	source  *ticketSource
	log     zerolog.Logger

	mu      sync.Mutex
	tickets map[string]*renew.Cache[ticket] // by host
}

// NewClient returns the login with a ticket cache or a keytab.
func NewClient(c Config) (sasl.Mechanism, error) {
	const serviceKey = "sasl.kerberos.service.name"
	configured, option := c.Keys.Text(serviceKey), c.Module.Options["serviceName"]
	service := cmp.Or(configured, option)
	switch {
	case service == "":
		return nil, fmt.Errorf("%s is not set; set it to the first part of the brokers' principals, usually kafka", serviceKey)
	case option != "" && option != service:
		return nil, fmt.Errorf("%s is %s, but the JAAS option serviceName is %s; remove one", serviceKey, configured, option)
	}
	source, err := newTicketSource(c)
	if err != nil {
		return nil, err
	}
	return &client{service: service, source: source, log: c.Log, tickets: map[string]*renew.Cache[ticket]{}}, nil
}

func (*client) Name() string { return Name }

func (c *client) cache(host string) *renew.Cache[ticket] {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.tickets[host] == nil {
		c.tickets[host] = renew.New(func() (renew.Credential[ticket], error) { return c.source.fetch(c.service, host) }, c.log)
	}
	return c.tickets[host]
}

func (c *client) Authenticate(ctx context.Context, address string) (sasl.Session, []byte, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address
	}
	host = strings.ToLower(host)
	t, err := c.cache(host).Get(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("get a Kerberos ticket for %s/%s: %w", c.service, host, err)
	}
	authenticator, err := t.authenticator()
	if err != nil {
		return nil, nil, err
	}
	message, err := t.request(authenticator)
	return session{authenticator.SubKey, authenticator.SeqNumber}, message, err
}

// authenticator has a fresh subkey, so the server's wrap token proves that it has just
// decrypted the ticket, and mutual authentication would add nothing.
func (t ticket) authenticator() (types.Authenticator, error) {
	a, err := types.NewAuthenticator(t.client.realm, t.client.name)
	if err != nil {
		return a, err
	}
	a.Cksum = types.Checksum{CksumType: chksumtype.GSSAPI, Checksum: make([]byte, checksumBytes)}
	a.Cksum.Checksum[0] = bindingLength
	binary.LittleEndian.PutUint32(a.Cksum.Checksum[flagsOffset:], gssapi.ContextFlagInteg|gssapi.ContextFlagConf)
	err = a.GenerateSeqNumberAndSubKey(t.key.KeyType, len(t.key.KeyValue))
	return a, err
}

func (t ticket) request(a types.Authenticator) ([]byte, error) {
	request, err := messages.NewAPReq(t.ticket, t.key, a)
	if err != nil {
		return nil, err
	}
	message, err := request.Marshal()
	return frame(requestToken, message), err
}

type session struct {
	key      types.EncryptionKey
	sequence int64
}

func (s session) Challenge(message []byte) (bool, []byte, error) {
	if err := acceptor.verifyLayers(s.key, message); err != nil {
		return false, nil, err
	}
	reply, err := initiator.wrapLayers(s.key, s.sequence)
	return err == nil, reply, err
}
