package controller

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/controller/decide"
	"github.com/klamm/klamm/internal/base/login"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
)

// IssuedToken is a new delegation token with its secret.
type IssuedToken struct {
	*record.DelegationToken
	HMAC []byte
}

// CreateDelegationToken issues a token for owner at the request of a principal.
func (c *Controller) CreateDelegationToken(
	req *kmsg.CreateDelegationTokenRequest, owner, principal, by string, deadline time.Time,
) *Pending[IssuedToken] {
	return changeToken(c, req, principal, by, deadline,
		func(img *metadata.Image, from decide.TokenRequest) ([]record.Record, IssuedToken, error) {
			token, err := decide.CreateDelegationToken(img, req, owner, from, c.cfg.Env)
			if err != nil {
				return nil, IssuedToken{}, err
			}
			return []record.Record{token}, IssuedToken{token, login.TokenHMAC(c.cfg.Env.Tokens.SecretKey, token.TokenID)}, nil
		})
}

// RenewDelegationToken extends a token. The result is its expiry time in milliseconds.
func (c *Controller) RenewDelegationToken(req *kmsg.RenewDelegationTokenRequest, principal, by string, deadline time.Time) *Pending[int64] {
	return changeToken(c, req, principal, by, deadline,
		func(img *metadata.Image, from decide.TokenRequest) ([]record.Record, int64, error) {
			return decide.RenewDelegationToken(img, req, from, c.cfg.Env)
		})
}

// ExpireDelegationToken shortens or removes a token. The result is its expiry time in milliseconds.
func (c *Controller) ExpireDelegationToken(
	req *kmsg.ExpireDelegationTokenRequest, principal, by string, deadline time.Time,
) *Pending[int64] {
	return changeToken(c, req, principal, by, deadline,
		func(img *metadata.Image, from decide.TokenRequest) ([]record.Record, int64, error) {
			return decide.ExpireDelegationToken(img, req, from, c.cfg.Env)
		})
}

func changeToken[R any](
	c *Controller, req kmsg.Request, principal, by string, deadline time.Time,
	run func(*metadata.Image, decide.TokenRequest) ([]record.Record, R, error),
) *Pending[R] {
	p := newPending(req, kmsg.NameForKey(req.Key()), by, deadline, func(a *activeState, result *R) (d decision, err error) {
		d.records, *result, err = run(a.pending, decide.TokenRequest{Principal: principal, NowMs: time.Now().UnixMilli()})
		return d, err
	})
	c.submit(p.op)
	return p
}

func removeExpiredTokens(img *metadata.Image, most int, _ decide.Env) ([]record.Record, bool) {
	return decide.RemoveExpiredTokens(img, most, time.Now().UnixMilli())
}
