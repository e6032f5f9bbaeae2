package sasl

import (
	"encoding/base64"
	"errors"
	"strings"
	"unicode/utf8"
)

// maxScramBytes bounds a SCRAM message, which the exchange keeps and partly echoes.
const maxScramBytes = 16 << 10

// clientFirst is the first message of RFC 5802:
//
//	n,[a=AUTHZID],n=USER,r=NONCE[,KEY=VALUE...]
type clientFirst struct {
	header, bare    string // the message, split after its second comma
	authorizationID string
	user, nonce     string
	token           bool // the tokenauth extension of KIP-48
}

func parseClientFirst(message string) (clientFirst, error) {
	malformed := errors.New("malformed first SCRAM message")
	fields := strings.Split(message, ",")
	if len(fields) < 4 {
		return clientFirst{}, malformed
	}
	// A client that could use channel binding but was not offered it sends y.
	if fields[0] != "n" && fields[0] != "y" {
		return clientFirst{}, errors.New("the client requires SCRAM channel binding, which Kafka does not have")
	}
	split := len(fields[0]) + len(fields[1]) + 2
	m := clientFirst{header: message[:split], bare: message[split:]}
	var ok bool
	if m.authorizationID, ok = parseName(fields[1], "a="); !ok && fields[1] != "" {
		return clientFirst{}, malformed
	}
	if m.user, ok = parseName(fields[2], "n="); !ok {
		return clientFirst{}, malformed
	}
	m.nonce, ok = strings.CutPrefix(fields[3], "r=")
	if !ok || m.nonce == "" || strings.ContainsFunc(m.nonce, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return clientFirst{}, malformed
	}
	for _, extension := range fields[4:] {
		key, value, ok := strings.Cut(extension, "=")
		if !ok {
			return clientFirst{}, malformed
		}
		if key == "tokenauth" {
			m.token = strings.EqualFold(value, "true")
		}
	}
	return m, nil
}

var nameUnescaper = strings.NewReplacer("=2C", ",", "=3D", "=")

func parseName(field, prefix string) (string, bool) {
	name, ok := strings.CutPrefix(field, prefix)
	escapes := strings.Count(name, "=2C") + strings.Count(name, "=3D")
	if !ok || name == "" || strings.Count(name, "=") != escapes || strings.Contains(name, "\x00") || !utf8.ValidString(name) {
		return "", false
	}
	return nameUnescaper.Replace(name), true
}

// clientFinal is the client's second message:
//
//	c=BASE64(HEADER),r=NONCE[,KEY=VALUE...],p=BASE64(PROOF)
type clientFinal struct {
	withoutProof  string
	header, nonce string
	proof         []byte
}

func parseClientFinal(message string) (clientFinal, error) {
	malformed := errors.New("malformed final SCRAM message")
	fields := strings.Split(message, ",")
	if len(fields) < 3 {
		return clientFinal{}, malformed
	}
	last := fields[len(fields)-1]
	header, hasHeader := parseBase64(fields[0], "c=")
	nonce, hasNonce := strings.CutPrefix(fields[1], "r=")
	proof, hasProof := parseBase64(last, "p=")
	if !hasHeader || !hasNonce || !hasProof {
		return clientFinal{}, malformed
	}
	return clientFinal{withoutProof: message[:len(message)-len(last)-1], header: string(header), nonce: nonce, proof: proof}, nil
}

func parseBase64(field, prefix string) ([]byte, bool) {
	text, ok := strings.CutPrefix(field, prefix)
	value, err := base64.StdEncoding.DecodeString(text)
	return value, ok && err == nil
}
