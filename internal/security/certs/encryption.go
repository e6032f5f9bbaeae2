package certs

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/des"
	"crypto/md5"
	"crypto/pbkdf2"
	"crypto/rc4"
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

// These keep a store from occupying a core for minutes. OpenSSL uses 2,048 iterations.
const (
	maxIterations = 10_000_000
	// maxStoreIterations suffices for a MAC, the certificates, and a key with two passwords to try.
	maxStoreIterations = 4 * maxIterations
)

// decrypter opens the encrypted parts of one store. The zero value is ready to use.
type decrypter struct {
	iterations int // of all key derivations so far
}

const (
	oidPBES2  = "1.2.840.113549.1.5.13"
	oidPBKDF2 = "1.2.840.113549.1.5.12"
)

var hmacHashes = map[string]func() hash.Hash{
	"":                    sha1.New, // the default
	"1.2.840.113549.2.7":  sha1.New,
	"1.2.840.113549.2.8":  sha256.New224,
	"1.2.840.113549.2.9":  sha256.New,
	"1.2.840.113549.2.10": sha512.New384,
	"1.2.840.113549.2.11": sha512.New,
	"1.2.840.113549.2.12": sha512.New512_224,
	"1.2.840.113549.2.13": sha512.New512_256,
}

// encryption is a cipher with its key size.
type encryption struct {
	keyBytes int
	newBlock func(key []byte) (cipher.Block, error) // used in CBC mode; nil for RC4
}

var pbes2Ciphers = map[string]encryption{
	"2.16.840.1.101.3.4.1.2":  {16, aes.NewCipher},
	"2.16.840.1.101.3.4.1.22": {24, aes.NewCipher},
	"2.16.840.1.101.3.4.1.42": {32, aes.NewCipher},
	"1.2.840.113549.3.7":      {24, des.NewTripleDESCipher},
}

// pkcs12Ciphers are the schemes of RFC 7292, appendix C, that Java reads.
var pkcs12Ciphers = map[string]encryption{
	"1.2.840.113549.1.12.1.1": {16, nil},
	"1.2.840.113549.1.12.1.2": {5, nil},
	"1.2.840.113549.1.12.1.3": {24, des.NewTripleDESCipher},
	"1.2.840.113549.1.12.1.5": {16, newRC2},
	"1.2.840.113549.1.12.1.6": {5, newRC2},
}

// oidMD5WithDES is the scheme of RFC 8018, section 6.1, and the default of OpenSSL 1.0.
const oidMD5WithDES = "1.2.840.113549.1.5.3"

var (
	errDamagedEncryption = errors.New("the encrypted data is damaged")
	errWrongPassword     = errors.New("the password is wrong")
)

func unsupportedEncryption(oid asn1.ObjectIdentifier) error {
	return fmt.Errorf("the algorithm %s is not supported; convert a PEM key with openssl pkcs8 -topk8 -v2 aes-256-cbc, "+
		"or a store with keytool -importkeystore", oid)
}

// decryptPKCS8 opens an EncryptedPrivateKeyInfo (RFC 5958).
func (r *decrypter) decryptPKCS8(der []byte, password string) ([]byte, error) {
	var info struct {
		Algorithm pkix.AlgorithmIdentifier
		Data      []byte
	}
	if unmarshalBER(der, &info) != nil {
		return nil, errDamagedEncryption
	}
	return r.decrypt(info.Algorithm, info.Data, password)
}

// decrypt returns, as DER, the ASN.1 sequence that was encrypted with a password.
func (r *decrypter) decrypt(scheme pkix.AlgorithmIdentifier, data []byte, password string) ([]byte, error) {
	oid, params := scheme.Algorithm.String(), scheme.Parameters.FullBytes
	if oid == oidPBES2 {
		return r.decryptPBES2(params, data, password)
	}
	c, known := pkcs12Ciphers[oid]
	if !known && oid != oidMD5WithDES {
		return nil, unsupportedEncryption(scheme.Algorithm)
	}
	d, err := r.parseDerivation(params)
	if err != nil {
		return nil, err
	}
	if oid == oidMD5WithDES {
		sum := md5.Sum(append([]byte(password), d.Salt...))
		for range d.Iterations - 1 {
			sum = md5.Sum(sum[:])
		}
		return encryption{8, des.NewCipher}.open(sum[:8], sum[8:], data)
	}
	var plain []byte
	for _, wide := range widePasswords(password) {
		if plain, err = c.open(d.pkcs12Bytes(sha1.New, wide, forKey, c.keyBytes), d.pkcs12Bytes(sha1.New, wide, forIV, 8), data); err == nil {
			break
		}
	}
	return plain, err
}

// decryptPBES2 implements RFC 8018, section 6.2.
func (r *decrypter) decryptPBES2(der, data []byte, password string) ([]byte, error) {
	var params struct{ Derivation, Cipher pkix.AlgorithmIdentifier }
	if _, err := asn1.Unmarshal(der, &params); err != nil {
		return nil, errDamagedEncryption
	}
	c, ok := pbes2Ciphers[params.Cipher.Algorithm.String()]
	if !ok {
		return nil, unsupportedEncryption(params.Cipher.Algorithm)
	}
	key, err := r.derivePBKDF2(params.Derivation, password, c.keyBytes)
	if err != nil {
		return nil, err
	}
	return c.open(key, params.Cipher.Parameters.Bytes, data)
}

// open decrypts data. With the right key, the result is one sequence followed by its padding.
func (c encryption) open(key, iv, data []byte) ([]byte, error) {
	plain := make([]byte, len(data))
	if c.newBlock == nil {
		stream, err := rc4.NewCipher(key)
		if err != nil {
			return nil, err
		}
		stream.XORKeyStream(plain, data)
	} else {
		block, err := c.newBlock(key)
		if err != nil {
			return nil, err
		}
		if len(iv) != block.BlockSize() || len(data) == 0 || len(data)%block.BlockSize() != 0 {
			return nil, errDamagedEncryption
		}
		cipher.NewCBCDecrypter(block, iv).CryptBlocks(plain, data)
		n := plain[len(plain)-1]
		var padded bool
		if plain, padded = bytes.CutSuffix(plain, bytes.Repeat([]byte{n}, int(n))); !padded || n == 0 {
			return nil, errWrongPassword
		}
	}
	der, rest, err := toDER(plain, 0)
	if err != nil || len(rest) > 0 || der[0] != sequenceTag {
		return nil, errWrongPassword
	}
	return der, nil
}

// derivation holds the parameters of all key derivations.
type derivation struct {
	Salt       []byte
	Iterations int
	KeyLength  int                      `asn1:"optional"`
	Hash       pkix.AlgorithmIdentifier `asn1:"optional"`
}

func (r *decrypter) parseDerivation(der []byte) (d derivation, err error) {
	if _, err := asn1.Unmarshal(der, &d); err != nil {
		return d, errDamagedEncryption
	}
	return d, r.admit(d)
}

// admit counts a derivation that is about to run, unless it exceeds a limit.
func (r *decrypter) admit(d derivation) error {
	if d.Iterations < 1 || d.Iterations > maxIterations {
		return fmt.Errorf("the password is hashed with %d iterations; expected 1 to %d", d.Iterations, maxIterations)
	}
	if r.iterations+d.Iterations > maxStoreIterations {
		return fmt.Errorf("the entries hash the password with more than %d iterations in total; remove the keys that are not needed", maxStoreIterations)
	}
	r.iterations += d.Iterations
	return nil
}

// derivePBKDF2 derives n bytes or, if n is 0, as many as the parameters say.
func (r *decrypter) derivePBKDF2(function pkix.AlgorithmIdentifier, password string, n int) ([]byte, error) {
	if function.Algorithm.String() != oidPBKDF2 {
		return nil, unsupportedEncryption(function.Algorithm)
	}
	d, err := r.parseDerivation(function.Parameters.FullBytes)
	if err != nil {
		return nil, err
	}
	newHash, ok := hmacHashes[d.Hash.Algorithm.String()]
	if !ok {
		return nil, unsupportedEncryption(d.Hash.Algorithm)
	}
	if n == 0 {
		// The key of a MAC must be too long to guess (RFC 9579, section 9).
		if n = d.KeyLength; n < sha1.Size || n > sha512.BlockSize {
			return nil, errDamagedEncryption
		}
	}
	return pbkdf2.Key(newHash, password, d.Salt, d.Iterations, n)
}

// widePasswords returns the encodings of a password for pkcs12Bytes. Tools disagree on
// whether the empty password has a terminator.
func widePasswords(password string) [][]byte {
	var wide []byte
	for _, c := range utf16.Encode([]rune(password + "\x00")) {
		wide = append(wide, byte(c>>8), byte(c))
	}
	if password == "" {
		return [][]byte{wide, nil}
	}
	return [][]byte{wide}
}

// The purposes of pkcs12Bytes.
const forKey, forIV, forMAC = 1, 2, 3

// pkcs12Bytes derives n bytes as in RFC 7292, appendix B.2.
func (d derivation) pkcs12Bytes(newHash func() hash.Hash, widePassword []byte, purpose byte, n int) []byte {
	h := newHash()
	v := h.BlockSize()
	input := bytes.Repeat([]byte{purpose}, v)
	for _, part := range [][]byte{d.Salt, widePassword} {
		for i := range (len(part) + v - 1) / v * v {
			input = append(input, part[i%len(part)])
		}
	}
	var out []byte
	for len(out) < n {
		sum := bytes.Clone(input)
		for range d.Iterations {
			h.Reset()
			h.Write(sum)
			sum = h.Sum(sum[:0])
		}
		out = append(out, sum...)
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
