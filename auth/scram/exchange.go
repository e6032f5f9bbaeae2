package scram

import (
	"crypto/hmac"
	"crypto/subtle"
)

// Verify reports whether a client's proof over the AuthMessage of RFC 5802 matches the stored
// key. Its time does not depend on where they differ.
func (m Mechanism) Verify(storedKey, proof []byte, authMessage string) bool {
	clientKey := m.Sign(storedKey, authMessage)
	if len(proof) != len(clientKey) {
		return false
	}
	subtle.XORBytes(clientKey, clientKey, proof)
	sum := m.hash()
	sum.Write(clientKey)
	return hmac.Equal(sum.Sum(nil), storedKey)
}

// Sign returns the HMAC of a message. With the server key and the AuthMessage, it is the
// server's signature.
func (m Mechanism) Sign(key []byte, message string) []byte {
	mac := hmac.New(m.hash, key)
	mac.Write([]byte(message)) // a hash never returns an error
	return mac.Sum(nil)
}
