package sasl

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"time"

	"github.com/klamm/klamm/auth/scram"
	"github.com/klamm/klamm/internal/base/login"
)

// scramServer implements RFC 5802 for users and delegation tokens.
type scramServer struct {
	name     string
	accounts accounts
}

func newScramServer(c *loginContext, hash scram.Mechanism, cfg ServerConfig) (login.Mechanism, error) {
	if err := c.checkServerHandler("scram.internals.ScramServerCallbackHandler"); err != nil {
		return nil, err
	}
	return &scramServer{c.Mechanism, newAccounts(hash, cfg)}, nil
}

func (s *scramServer) Name() string          { return s.name }
func (s *scramServer) Start() login.Exchange { return &scramExchange{server: s} }

type scramExchange struct {
	server      *scramServer
	steps       int
	first       clientFirst
	serverFirst string
	nonce       string // the client's, followed by the server's
	account     account
}

func (e *scramExchange) Step(_ context.Context, message []byte) (reply []byte, id *login.Identity, err error) {
	e.steps++
	switch {
	case len(message) > maxScramBytes:
		err = fmt.Errorf("the SCRAM message has %d bytes, more than the limit of %d", len(message), maxScramBytes)
	case e.steps == 1:
		reply, err = e.challenge(string(message))
	case e.steps == 2 && e.serverFirst != "":
		reply, id, err = e.verify(string(message))
	default:
		err = errors.New("a SCRAM message after the end of the exchange")
	}
	switch {
	case errors.Is(err, errOtherIdentity):
		return nil, nil, login.Fail(e.first.user, otherIdentityMessage, err)
	case err != nil:
		return nil, nil, login.Refuse(e.server.name, e.first.user, err)
	}
	return reply, id, nil
}

func (e *scramExchange) challenge(message string) (reply []byte, err error) {
	if e.first, err = parseClientFirst(message); err != nil {
		return nil, err
	}
	if e.first.authorizationID != "" && e.first.authorizationID != e.first.user {
		return nil, errOtherIdentity
	}
	if e.first.token {
		e.account = e.server.accounts.token(e.first.user)
	} else {
		e.account = e.server.accounts.user(e.first.user)
	}
	e.nonce = e.first.nonce + rand.Text()
	e.serverFirst = fmt.Sprintf("r=%s,s=%s,i=%d", e.nonce, base64.StdEncoding.EncodeToString(e.account.salt), e.account.iterations)
	return []byte(e.serverFirst), nil
}

func (e *scramExchange) verify(message string) ([]byte, *login.Identity, error) {
	final, err := parseClientFinal(message)
	if err != nil {
		return nil, nil, err
	}
	// librdkafka before 2.6.1 puts its own nonce in front of the combined one.
	if final.nonce != e.nonce && final.nonce != e.first.nonce+e.nonce {
		return nil, nil, errors.New("the final SCRAM message has the wrong nonce")
	}
	if final.header != e.first.header {
		return nil, nil, errors.New("the final SCRAM message has the wrong channel binding")
	}
	hash, a := e.server.accounts.hash, e.account
	if a.password != "" {
		salted, err := hash.SaltedPassword(a.password, a.salt, a.iterations)
		if err != nil {
			return nil, nil, err
		}
		a.storedKey, a.serverKey = hash.Keys(salted)
	}
	authMessage := e.first.bare + "," + e.serverFirst + "," + final.withoutProof
	proven := hash.Verify(a.storedKey, final.proof, authMessage)
	switch expires := a.identity.Expires; {
	case a.refusal != nil:
		return nil, nil, a.refusal
	case !proven:
		return nil, nil, errWrongPassword
	case !expires.IsZero() && !time.Now().Before(expires):
		return nil, nil, fmt.Errorf("the delegation token expired at %s", expires.UTC().Format(time.RFC3339))
	}
	return []byte("v=" + base64.StdEncoding.EncodeToString(hash.Sign(a.serverKey, authMessage))), &a.identity, nil
}
