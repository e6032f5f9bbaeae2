package oauth

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"
)

// The sizes of RSA keys that Kafka accepts. RFC 7518 requires the minimum.
const minRSABits, maxRSABits = 2048, 16384

var curves = map[string]elliptic.Curve{"P-256": elliptic.P256(), "P-384": elliptic.P384(), "P-521": elliptic.P521()}

// errEncryptionKey is why a key is skipped that the provider never meant for signatures.
var errEncryptionKey = errors.New(`its "use" is "enc"`)

// webKey is one entry of a JSON Web Key Set.
type webKey struct {
	id      string
	public  crypto.PublicKey
	skipped error // why public is nil
}

// parseKeys returns every entry of a key set. An empty set is valid: it revokes every key.
func parseKeys(data []byte) ([]webKey, error) {
	var document struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if json.Unmarshal(data, &document) != nil || document.Keys == nil {
		return nil, errors.New(`the document is not a JSON Web Key Set: it needs an array "keys"`)
	}
	keys := make([]webKey, len(document.Keys))
	for i, raw := range document.Keys {
		var m members
		if json.Unmarshal(raw, &m) != nil {
			keys[i].skipped = errors.New("it is not a JSON object")
			continue
		}
		keys[i].id = m.text("kid")
		if public, err := m.publicKey(); err != nil {
			keys[i].skipped = err
		} else {
			keys[i].public = public
		}
	}
	return keys, nil
}

// members are those of one key. Only the ones that a signature needs are read, because
// providers get the others wrong, such as alg, x5c and x5t.
type members map[string]json.RawMessage

func (m members) has(name string) bool { return m[name] != nil && string(m[name]) != "null" }

// text returns "" for a member that is not a string.
func (m members) text(name string) (text string) {
	_ = json.Unmarshal(m[name], &text)
	return text
}

// bytes decodes either alphabet of base64, with or without padding and line breaks.
func (m members) bytes(name string) ([]byte, error) {
	text := strings.NewReplacer("+", "-", "/", "_", "=", "", " ", "").Replace(m.text(name))
	data, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(data) == 0 {
		return nil, fmt.Errorf("its %q is missing or is not base64", name)
	}
	return data, nil
}

func (m members) publicKey() (crypto.PublicKey, error) {
	var operations []string
	switch use := m.text("use"); {
	case use == "enc":
		return nil, errEncryptionKey
	case m.has("use") && use != "sig":
		return nil, fmt.Errorf(`its "use" is %.32q, not "sig"`, use)
	case m.has("key_ops") && (json.Unmarshal(m["key_ops"], &operations) != nil || !slices.Contains(operations, "verify")):
		return nil, errors.New(`its "key_ops" does not list "verify"`)
	}
	switch kind := m.text("kty"); kind {
	case "RSA":
		return m.rsaKey()
	case "EC":
		return m.ecKey()
	case "OKP":
		if curve := m.text("crv"); curve != "Ed25519" {
			return nil, unsupportedCurve(curve)
		}
		x, err := m.bytes("x")
		if err == nil && len(x) != ed25519.PublicKeySize {
			err = fmt.Errorf(`its "x" has %d bytes, not %d`, len(x), ed25519.PublicKeySize)
		}
		return ed25519.PublicKey(x), err
	case "oct":
		return nil, errors.New("it is a shared secret, with which every reader of the key set could sign tokens")
	default:
		return nil, fmt.Errorf(`its "kty" is %.32q, not RSA, EC or OKP`, kind)
	}
}

func unsupportedCurve(name string) error {
	return fmt.Errorf("its curve %.32q is not supported; use P-256, P-384, P-521 or Ed25519", name)
}

func (m members) rsaKey() (crypto.PublicKey, error) {
	n, errN := m.bytes("n")
	e, errE := m.bytes("e")
	modulus, exponent := new(big.Int).SetBytes(n), new(big.Int).SetBytes(e)
	switch bits := modulus.BitLen(); {
	case errN != nil:
		return nil, errN
	case errE != nil:
		return nil, errE
	case bits < minRSABits || bits > maxRSABits:
		return nil, fmt.Errorf("it is an RSA key of %d bits; the provider must sign with one of %d to %d bits", bits, minRSABits, maxRSABits)
	case exponent.BitLen() < 2 || exponent.BitLen() > 31 || exponent.Bit(0) == 0:
		return nil, errors.New(`its "e" is not an odd number from 3 to 2^31`)
	}
	return &rsa.PublicKey{N: modulus, E: int(exponent.Int64())}, nil
}

func (m members) ecKey() (crypto.PublicKey, error) {
	curve := curves[m.text("crv")]
	if curve == nil {
		return nil, unsupportedCurve(m.text("crv"))
	}
	const uncompressed = 4
	point, size := []byte{uncompressed}, (curve.Params().BitSize+7)/8
	for _, name := range []string{"x", "y"} {
		// Providers drop leading zeros, or add a sign byte.
		coordinate, err := m.bytes(name)
		if err != nil {
			return nil, err
		}
		if coordinate = bytes.TrimLeft(coordinate, "\x00"); len(coordinate) > size {
			return nil, fmt.Errorf("its %q is too long for its curve", name)
		}
		point = slices.Concat(point, make([]byte, size-len(coordinate)), coordinate)
	}
	key, err := ecdsa.ParseUncompressedPublicKey(curve, point)
	if err != nil {
		return nil, errors.New("its point is not on its curve")
	}
	return key, nil
}
