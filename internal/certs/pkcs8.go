package certs

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/des"
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"hash"
	"unicode/utf16"
)

// maxIterations keeps a key from occupying a core for minutes. OpenSSL uses 2,048.
const maxIterations = 10_000_000

const (
	oidSHA1With3DES = "1.2.840.113549.1.12.1.3"
	oidPBES2        = "1.2.840.113549.1.5.13"
	oidPBKDF2       = "1.2.840.113549.1.5.12"
)

var pbes2Hashes = map[string]func() hash.Hash{
	"":                    sha1.New, // the default
	"1.2.840.113549.2.7":  sha1.New,
	"1.2.840.113549.2.9":  sha256.New,
	"1.2.840.113549.2.10": sha512.New384,
	"1.2.840.113549.2.11": sha512.New,
}

var pbes2Ciphers = map[string]struct {
	keyBytes int
	new      func(key []byte) (cipher.Block, error)
}{
	"2.16.840.1.101.3.4.1.2":  {16, aes.NewCipher},
	"2.16.840.1.101.3.4.1.22": {24, aes.NewCipher},
	"2.16.840.1.101.3.4.1.42": {32, aes.NewCipher},
	"1.2.840.113549.3.7":      {24, des.NewTripleDESCipher},
}

var errDamagedKey = errors.New("the encrypted key is damaged")

func unsupportedEncryption(oid asn1.ObjectIdentifier) error {
	return fmt.Errorf("the key is encrypted with the unsupported algorithm %s; convert it with openssl pkcs8 -topk8 -v2 aes-256-cbc", oid)
}

// decryptPKCS8 opens an EncryptedPrivateKeyInfo (RFC 5958).
func decryptPKCS8(der []byte, password string) ([]byte, error) {
	var info struct {
		Algorithm pkix.AlgorithmIdentifier
		Data      []byte
	}
	if _, err := asn1.Unmarshal(der, &info); err != nil {
		return nil, errDamagedKey
	}
	var scheme func(params []byte, password string) (cipher.Block, []byte, error)
	switch info.Algorithm.Algorithm.String() {
	case oidPBES2:
		scheme = pbes2
	case oidSHA1With3DES:
		scheme = sha1With3DES
	default:
		return nil, unsupportedEncryption(info.Algorithm.Algorithm)
	}
	block, iv, err := scheme(info.Algorithm.Parameters.FullBytes, password)
	if err != nil {
		return nil, err
	}
	if len(iv) != block.BlockSize() || len(info.Data)%block.BlockSize() != 0 {
		return nil, errDamagedKey
	}
	plain := make([]byte, len(info.Data))
	cipher.NewCBCDecrypter(block, iv).CryptBlocks(plain, info.Data)
	// With the right password, the result is one value followed by its padding.
	var key asn1.RawValue
	padding, err := asn1.Unmarshal(plain, &key)
	if n := len(padding); err != nil || n == 0 || !bytes.Equal(padding, bytes.Repeat([]byte{byte(n)}, n)) {
		return nil, fmt.Errorf("%s is wrong", keyPassword)
	}
	return key.FullBytes, nil
}

// derivation holds the parameters of both key derivations.
type derivation struct {
	Salt       []byte
	Iterations int
	KeyLength  int                      `asn1:"optional"`
	Hash       pkix.AlgorithmIdentifier `asn1:"optional"`
}

func parseDerivation(der []byte) (d derivation, err error) {
	if _, err := asn1.Unmarshal(der, &d); err != nil {
		return d, errDamagedKey
	}
	if d.Iterations < 1 || d.Iterations > maxIterations {
		return d, fmt.Errorf("the key is encrypted with %d iterations; expected 1 to %d", d.Iterations, maxIterations)
	}
	return d, nil
}

// pbes2 returns the cipher and the IV of RFC 8018, section 6.2.
func pbes2(der []byte, password string) (cipher.Block, []byte, error) {
	var params struct{ Derivation, Cipher pkix.AlgorithmIdentifier }
	if _, err := asn1.Unmarshal(der, &params); err != nil {
		return nil, nil, errDamagedKey
	}
	if params.Derivation.Algorithm.String() != oidPBKDF2 {
		return nil, nil, unsupportedEncryption(params.Derivation.Algorithm)
	}
	d, err := parseDerivation(params.Derivation.Parameters.FullBytes)
	if err != nil {
		return nil, nil, err
	}
	newHash, ok := pbes2Hashes[d.Hash.Algorithm.String()]
	if !ok {
		return nil, nil, unsupportedEncryption(d.Hash.Algorithm)
	}
	c, ok := pbes2Ciphers[params.Cipher.Algorithm.String()]
	if !ok {
		return nil, nil, unsupportedEncryption(params.Cipher.Algorithm)
	}
	key, err := pbkdf2.Key(newHash, password, d.Salt, d.Iterations, c.keyBytes)
	if err != nil {
		return nil, nil, err
	}
	block, err := c.new(key)
	return block, params.Cipher.Parameters.Bytes, err
}

// sha1With3DES returns the cipher and the IV of RFC 7292, appendix C. It is the
// scheme that Kafka reads on Java 17.
func sha1With3DES(der []byte, password string) (cipher.Block, []byte, error) {
	d, err := parseDerivation(der)
	if err != nil {
		return nil, nil, err
	}
	const forKey, forIV = 1, 2
	block, err := des.NewTripleDESCipher(d.pkcs12Bytes(password, forKey, 24))
	return block, d.pkcs12Bytes(password, forIV, des.BlockSize), err
}

// pkcs12Bytes derives n bytes as in RFC 7292, appendix B.2. The PKCS12 libraries
// do not export this step.
func (d derivation) pkcs12Bytes(password string, purpose byte, n int) []byte {
	const v = sha1.BlockSize
	var wide []byte
	for _, c := range utf16.Encode([]rune(password + "\x00")) {
		wide = append(wide, byte(c>>8), byte(c))
	}
	input := bytes.Repeat([]byte{purpose}, v)
	for _, part := range [][]byte{d.Salt, wide} {
		for i := range (len(part) + v - 1) / v * v {
			input = append(input, part[i%len(part)])
		}
	}
	var out []byte
	for len(out) < n {
		sum := sha1.Sum(input)
		for range d.Iterations - 1 {
			sum = sha1.Sum(sum[:])
		}
		out = append(out, sum[:]...)
		// Add the repeated sum, plus one, to each block of the salt and the password.
		for start := v; start < len(input); start += v {
			carry := 1
			for i := v - 1; i >= 0; i-- {
				carry += int(input[start+i]) + int(sum[i%len(sum)])
				input[start+i], carry = byte(carry), carry>>8
			}
		}
	}
	return out[:n]
}
