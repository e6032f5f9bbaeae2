package admin

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// Token is a delegation token (KIP-48). Its principals have the form User:NAME.
type Token struct {
	ID        string    `json:"id"`
	Owner     string    `json:"owner"`
	Requester string    `json:"requester"`
	Renewers  []string  `json:"renewers"`
	Issued    time.Time `json:"issued"`
	Expires   time.Time `json:"expires"`
	// MaxExpires is the time beyond which the token cannot be renewed.
	MaxExpires time.Time `json:"maxExpires"`
	// HMAC is the token's password, in base64. Only CreateToken and TokensWithHMACs set it.
	HMAC string `json:"hmac,omitempty"`
}

// NewToken is a token to create. The names are those of users, without User:.
type NewToken struct {
	Owner    string // empty for the client's own principal
	Renewers []string
	// MaxLifetime is limited by delegation.token.max.lifetime.ms, which 0 selects.
	MaxLifetime time.Duration
}

// serverDefault is the period that selects the broker's default, or an expiry at once.
const serverDefault = -time.Millisecond

func tokenOf(t kadm.DelegationToken, withHMAC bool) Token {
	name := func(p kadm.Principal) string { return cmp.Or(p.Type, "User") + ":" + p.Name }
	token := Token{
		ID: t.TokenID, Owner: name(t.Owner), Requester: name(t.TokenRequesterPrincipal), Renewers: []string{},
		Issued: t.IssueTimestamp, Expires: printableTime(t.ExpiryTimestamp), MaxExpires: printableTime(t.MaxTimestamp),
	}
	for _, renewer := range t.Renewers {
		token.Renewers = append(token.Renewers, name(renewer))
	}
	if withHMAC {
		token.HMAC = base64.StdEncoding.EncodeToString(t.HMAC)
	}
	return token
}

func users(names []string) (principals []kadm.Principal) {
	for _, name := range names {
		principals = append(principals, kadm.Principal{Type: "User", Name: name})
	}
	return principals
}

// CreateToken creates a delegation token, and returns it with its HMAC.
func (c *Client) CreateToken(ctx context.Context, t NewToken) (Token, error) {
	return call(ctx, c, func(ctx context.Context) (Token, error) {
		req := kadm.CreateDelegationToken{Renewers: users(t.Renewers), MaxLifetime: cmp.Or(t.MaxLifetime, serverDefault)}
		if t.Owner != "" {
			req.Owner = &kadm.Principal{Name: t.Owner}
		}
		created, err := c.adm.CreateDelegationToken(ctx, req)
		return tokenOf(created, true), err
	})
}

// Tokens lists the tokens that the principal may see, oldest first and without their HMACs. Given
// names of users, it lists those that these own or may renew.
func (c *Client) Tokens(ctx context.Context, owners ...string) ([]Token, error) {
	return c.tokens(ctx, owners, false)
}

// TokensWithHMACs is Tokens with each token's password.
func (c *Client) TokensWithHMACs(ctx context.Context, owners ...string) ([]Token, error) {
	return c.tokens(ctx, owners, true)
}

func (c *Client) tokens(ctx context.Context, owners []string, withHMACs bool) ([]Token, error) {
	return call(ctx, c, func(ctx context.Context) ([]Token, error) {
		described, err := c.describeTokens(ctx, owners)
		tokens := []Token{}
		for _, t := range described {
			tokens = append(tokens, tokenOf(t, withHMACs))
		}
		slices.SortFunc(tokens, func(a, b Token) int { return cmp.Or(a.Issued.Compare(b.Issued), strings.Compare(a.ID, b.ID)) })
		return tokens, err
	})
}

// describeTokens does not use kadm's request, which cannot be sent to a particular broker.
func (c *Client) describeTokens(ctx context.Context, owners []string) (tokens []kadm.DelegationToken, _ error) {
	req := kmsg.NewPtrDescribeDelegationTokenRequest()
	for _, name := range owners {
		req.Owners = append(req.Owners, kmsg.DescribeDelegationTokenRequestOwner{PrincipalType: "User", PrincipalName: name})
	}
	resp, err := req.RequestWith(ctx, c.respondingBroker(ctx))
	if err != nil {
		return nil, err
	}
	for _, d := range resp.TokenDetails {
		t := kadm.DelegationToken{
			TokenID:                 d.TokenID,
			HMAC:                    d.HMAC,
			Owner:                   kadm.Principal{Type: d.PrincipalType, Name: d.PrincipalName},
			TokenRequesterPrincipal: kadm.Principal{Type: d.TokenRequesterPrincipalType, Name: d.TokenRequesterPrincipalName},
			IssueTimestamp:          time.UnixMilli(d.IssueTimestamp).UTC(),
			ExpiryTimestamp:         time.UnixMilli(d.ExpiryTimestamp).UTC(),
			MaxTimestamp:            time.UnixMilli(d.MaxTimestamp).UTC(),
		}
		if resp.Version < 3 { // Before KIP-373, only the owner could request a token.
			t.TokenRequesterPrincipal = t.Owner
		}
		for _, r := range d.Renewers {
			t.Renewers = append(t.Renewers, kadm.Principal{Type: r.PrincipalType, Name: r.PrincipalName})
		}
		tokens = append(tokens, t)
	}
	return tokens, kerr.ErrorForCode(resp.ErrorCode)
}

// tokenPropagation is how long a broker may take to learn of a new token.
const tokenPropagation = time.Second

// findToken returns a token with its HMAC, by which requests name it. Whoever may change a
// token may also describe it, so callers never have to handle the HMAC.
func (c *Client) findToken(ctx context.Context, id string) (kadm.DelegationToken, error) {
	// The ID is not repeated, in case it is an HMAC that was given by mistake.
	notFound := refusal(protocol.ErrDelegationTokenNotFound, new("no token has this ID, or the principal may not see it; klamm user token list shows the IDs"))
	return repeat(ctx, tokenPropagation, func() (kadm.DelegationToken, error) {
		tokens, err := c.describeTokens(ctx, nil)
		if i := slices.IndexFunc(tokens, func(t kadm.DelegationToken) bool { return t.TokenID == id }); i >= 0 {
			return tokens[i], nil
		}
		return kadm.DelegationToken{}, cmp.Or(err, notFound)
	}, func(_ kadm.DelegationToken, err error) bool { return !errors.Is(err, notFound) })
}

// Token describes one token, without its HMAC.
func (c *Client) Token(ctx context.Context, id string) (Token, error) {
	return call(ctx, c, func(ctx context.Context) (Token, error) {
		t, err := c.findToken(ctx, id)
		return tokenOf(t, false), err
	})
}

// RenewToken makes a token expire after the period from now. That is limited by the token's
// maximum lifetime, and by delegation.token.expiry.time.ms, which 0 selects.
func (c *Client) RenewToken(ctx context.Context, id string, period time.Duration) (Token, error) {
	return c.changeToken(ctx, id, cmp.Or(period, serverDefault), (*kadm.Client).RenewDelegationToken)
}

// ExpireToken removes a token, so that nobody can log in with it any more.
func (c *Client) ExpireToken(ctx context.Context, id string) (Token, error) {
	return c.changeToken(ctx, id, serverDefault, (*kadm.Client).ExpireDelegationToken)
}

func (c *Client) changeToken(ctx context.Context, id string, period time.Duration,
	change func(*kadm.Client, context.Context, []byte, time.Duration) (time.Time, error),
) (Token, error) {
	return call(ctx, c, func(ctx context.Context) (Token, error) {
		t, err := c.findToken(ctx, id)
		if err == nil {
			t.ExpiryTimestamp, err = change(c.adm, ctx, t.HMAC, period)
		}
		return tokenOf(t, false), err
	})
}
