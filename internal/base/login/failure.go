package login

import "strings"

// maxLoggedUserBytes bounds the claimed name that a Failure carries into the logs.
const maxLoggedUserBytes = 256

// User returns the principal of a user name.
func User(name string) string { return "User:" + name }

// Fail returns a *Failure. It shortens a very long user name.
func Fail(user, message string, cause error) error {
	if len(user) > maxLoggedUserBytes {
		user = strings.ToValidUTF8(user[:maxLoggedUserBytes], "") + "..."
	}
	return &Failure{User: user, Message: message, Cause: cause}
}

// Refuse returns a *Failure with Kafka's general message, which tells the client no reason.
func Refuse(mechanism, user string, cause error) error {
	return Fail(user, "Authentication failed during authentication due to invalid credentials with SASL mechanism "+mechanism, cause)
}
