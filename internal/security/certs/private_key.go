package certs

import (
	"crypto"
	"errors"
	"strings"
)

// ParsePrivateKey returns the first private key of a PEM text. The passphrase is needed only
// for an encrypted key.
func ParsePrivateKey(pem []byte, passphrase string) (crypto.PrivateKey, error) {
	for _, block := range pemBlock.FindAllStringSubmatch(string(pem), -1) {
		switch kind := block[1]; {
		case kind == "ENCRYPTED PRIVATE KEY" && passphrase == "":
			return nil, errors.New("the key is encrypted; set its passphrase")
		case strings.HasSuffix(kind, "PRIVATE KEY"):
			return parseKeyBlock(kind, block[2], passphrase)
		}
	}
	return nil, errors.New("found no private key in PEM format")
}
