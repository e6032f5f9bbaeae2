// Package login holds what the protocol server and the SASL mechanisms share: the server's
// side of an authentication exchange, and its result. The client's side is franz-go's
// sasl.Mechanism.
package login

import (
	"context"
	"crypto/hmac"
	"crypto/sha512"
	"time"

	"github.com/klamm/klamm/internal/base/finding"
)

// Mechanism is a SASL mechanism that a listener offers.
type Mechanism interface {
	// Name is the name in SaslHandshake, such as SCRAM-SHA-256.
	Name() string
	// Start begins the exchange with one client.
	Start() Exchange
}

// Exchange is one authentication attempt.
type Exchange interface {
	// Step takes the client's next message, which it must not keep, and returns the reply.
	// The identity is nil until the client is authenticated. An error, which is a *Failure,
	// ends the exchange.
	Step(ctx context.Context, message []byte) (reply []byte, id *Identity, err error)
}

// Checked is a Mechanism that reports the keys and settings that it skips or refuses.
type Checked interface {
	Findings(ctx context.Context) []finding.Finding
}

// Refreshed is a Mechanism that must refresh what it has cached.
type Refreshed interface {
	// Run returns when ctx ends. It passes the result of each refresh to report.
	Run(ctx context.Context, report func(error))
}

// Doomed is an Exchange that tells the client of its failure in an ordinary reply, as
// OAUTHBEARER does. Some clients take that reply for a success and never take another step.
type Doomed interface {
	// Failure returns the error of the next step if it is certain already, or else nil.
	Failure() error
}

// Identity is an authenticated client.
type Identity struct {
	// Principal includes its type, as in User:alice.
	Principal string
	// Token is true if the credential was a delegation token.
	Token bool
	// Expires is when the credential expires; zero if it never does.
	Expires time.Time
}

// Failure is a refused login.
type Failure struct {
	// User is the name that the client claimed, if any.
	User string
	// Message is for the client. It does not reveal whether the user exists.
	Message string
	// Cause is for the operator's log. It contains no secret.
	Cause error
}

func (f *Failure) Error() string { return f.Cause.Error() }
func (f *Failure) Unwrap() error { return f.Cause }

// TokenHMAC returns the HMAC of a delegation token. Its Base64 form is the token's password.
func TokenHMAC(secretKey, tokenID string) []byte {
	mac := hmac.New(sha512.New, []byte(secretKey))
	mac.Write([]byte(tokenID))
	return mac.Sum(nil)
}
