package certs

import (
	"bytes"
	"crypto"
	"crypto/hmac"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"hash"
	"slices"
)

// This file reads PKCS12 (RFC 7292) as Java does. Go's libraries read only DER, need a MAC
// and allow one key, and one entry that they do not know fails the whole store.

const (
	oidData          = "1.2.840.113549.1.7.1"
	oidEncryptedData = "1.2.840.113549.1.7.6"
	oidKeyBag        = "1.2.840.113549.1.12.10.1.1"
	oidShroudedBag   = "1.2.840.113549.1.12.10.1.2"
	oidCertBag       = "1.2.840.113549.1.12.10.1.3"
	oidFriendlyName  = "1.2.840.113549.1.9.20"
	oidLocalKeyID    = "1.2.840.113549.1.9.21"
	oidPBMAC1        = "1.2.840.113549.1.5.14"
	// oidTrustedUsage is the attribute with which Java marks a trusted certificate.
	oidTrustedUsage = "2.16.840.1.113894.746875.1.1"
)

var macHashes = map[string]func() hash.Hash{
	"1.3.14.3.2.26":          sha1.New,
	"2.16.840.1.101.3.4.2.1": sha256.New,
	"2.16.840.1.101.3.4.2.2": sha512.New384,
	"2.16.840.1.101.3.4.2.3": sha512.New,
	"2.16.840.1.101.3.4.2.4": sha256.New224,
	"2.16.840.1.101.3.4.2.5": sha512.New512_224,
	"2.16.840.1.101.3.4.2.6": sha512.New512_256,
}

var errDamagedPKCS12 = errors.New("the PKCS12 store is damaged")

// typedValue is a ContentInfo, or the content of a CertBag.
type typedValue struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue `asn1:"tag:0,explicit,optional"`
}

type macData struct {
	Digest struct {
		Algorithm pkix.AlgorithmIdentifier
		Value     []byte
	}
	Salt       []byte
	Iterations int `asn1:"optional,default:1"`
}

// bag is a key, a certificate, or something that TLS does not need, such as a secret or a CRL.
type bag struct {
	Type       asn1.ObjectIdentifier
	Value      asn1.RawValue `asn1:"tag:0,explicit"`
	Attributes []struct {
		Type   asn1.ObjectIdentifier
		Values []asn1.RawValue `asn1:"set"`
	} `asn1:"set,optional"`
}

func (b bag) attribute(oid string) (value asn1.RawValue, ok bool) {
	for _, a := range b.Attributes {
		if a.Type.String() == oid && len(a.Values) > 0 {
			return a.Values[0], true
		}
	}
	return value, false
}

func (b bag) keyID() []byte {
	id, _ := b.attribute(oidLocalKeyID)
	return id.Bytes
}

func (b bag) isKey() bool { return b.Type.String() == oidKeyBag || b.Type.String() == oidShroudedBag }

// name returns the alias for a message, or else the position, where i is the index.
func (b bag) name(i int) string {
	value, _ := b.attribute(oidFriendlyName)
	if alias, ok := decodeString(value); ok {
		return fmt.Sprintf("entry %q", alias)
	}
	return fmt.Sprintf("entry %d", i+1)
}

func (b bag) certificate() (*x509.Certificate, error) {
	var content typedValue
	var der []byte
	if unmarshalBER(b.Value.Bytes, &content) != nil || unmarshalBER(content.Value.Bytes, &der) != nil {
		return nil, errors.New("it is not an X.509 certificate")
	}
	return parseCertificate(der)
}

// pkcs12Reader reads one store.
type pkcs12Reader struct {
	storeSettings
	decrypter
}

func (r *pkcs12Reader) decodeStore(data []byte, wantKeys bool) (store, error) {
	if _, err := x509.ParseCertificate(data); err == nil {
		return store{}, errors.New("the file is a DER certificate; convert it with openssl x509 -inform DER")
	}
	bags, locked, err := r.readBags(data)
	if err != nil {
		return store{}, err
	}
	var st store
	if wantKeys {
		st = r.keys(bags)
	} else {
		st = pkcs12Trust(bags)
	}
	if locked && ((wantKeys && len(st.keys) == 0) || (!wantKeys && len(st.trusted) == 0)) {
		return store{}, r.wrongPassword()
	} else if locked {
		st.skip("a part of the store", r.wrongPassword())
	}
	return st, nil
}

// readBags checks the MAC if there are a MAC and a password. Without a password, it leaves
// out the encrypted parts, and reports that as locked.
func (r *pkcs12Reader) readBags(data []byte) (bags []bag, locked bool, err error) {
	var pfx struct {
		Version int
		Content typedValue
		MAC     asn1.RawValue `asn1:"optional"`
	}
	var content []byte
	var parts []typedValue
	if unmarshalBER(data, &pfx) != nil || pfx.Version != 3 || pfx.Content.Type.String() != oidData ||
		unmarshalBER(pfx.Content.Value.Bytes, &content) != nil || unmarshalBER(content, &parts) != nil {
		return nil, false, errors.New("the file is damaged, or is not a PKCS12 store")
	}
	if len(pfx.MAC.FullBytes) > 0 && r.password != "" {
		if err := r.checkMAC(pfx.MAC.FullBytes, content); err != nil {
			return nil, false, err
		}
	}
	for _, part := range parts {
		plain, err := r.openPart(part)
		var more []bag
		switch wrong := errors.Is(err, errWrongPassword); {
		case wrong && r.password == "":
			locked = true
		case wrong:
			return nil, false, r.wrongPassword()
		case err != nil:
			return nil, false, err
		case unmarshalBER(plain, &more) != nil:
			return nil, false, errDamagedPKCS12
		}
		bags = append(bags, more...)
	}
	return bags, locked, nil
}

func (r *pkcs12Reader) checkMAC(der, content []byte) error {
	var mac macData
	if unmarshalBER(der, &mac) != nil {
		return errDamagedPKCS12
	}
	newHash, key, err := r.macKey(mac)
	if err != nil {
		return err
	}
	h := hmac.New(newHash, key)
	h.Write(content)
	if !hmac.Equal(h.Sum(nil), mac.Digest.Value) {
		return r.wrongPassword()
	}
	return nil
}

func (r *pkcs12Reader) macKey(m macData) (newHash func() hash.Hash, key []byte, err error) {
	algorithm := m.Digest.Algorithm
	if algorithm.Algorithm.String() == oidPBMAC1 { // RFC 9579
		var params struct{ Derivation, MAC pkix.AlgorithmIdentifier }
		if unmarshalBER(algorithm.Parameters.FullBytes, &params) != nil {
			return nil, nil, errDamagedPKCS12
		}
		if newHash = hmacHashes[params.MAC.Algorithm.String()]; newHash == nil {
			return nil, nil, unsupportedEncryption(params.MAC.Algorithm)
		}
		key, err = r.derivePBKDF2(params.Derivation, r.password, 0)
		return newHash, key, err
	}
	if newHash = macHashes[algorithm.Algorithm.String()]; newHash == nil {
		return nil, nil, unsupportedEncryption(algorithm.Algorithm)
	}
	d := derivation{Salt: m.Salt, Iterations: m.Iterations}
	if err := r.admit(d); err != nil {
		return nil, nil, err
	}
	return newHash, d.pkcs12Bytes(newHash, widePasswords(r.password)[0], forMAC, newHash().Size()), nil
}

// openPart returns the encoded bags of one part of a store.
func (r *pkcs12Reader) openPart(part typedValue) (plain []byte, err error) {
	if part.Type.String() == oidData {
		if unmarshalBER(part.Value.Bytes, &plain) != nil {
			return nil, errDamagedPKCS12
		}
		return plain, nil
	}
	var encrypted struct {
		Version int
		Info    struct {
			Type      asn1.ObjectIdentifier
			Algorithm pkix.AlgorithmIdentifier
			Data      asn1.RawValue `asn1:"tag:0"`
		}
	}
	if part.Type.String() != oidEncryptedData || unmarshalBER(part.Value.Bytes, &encrypted) != nil {
		return nil, errDamagedPKCS12
	}
	data := encrypted.Info.Data.Bytes
	if encrypted.Info.Data.IsCompound { // an octet string in pieces, under an implicit tag
		if _, data, _, err = readConstructed(asn1.TagOctetString|constructedBit, data, false, 0); err != nil {
			return nil, errDamagedPKCS12
		}
	}
	return r.decrypt(encrypted.Info.Algorithm, data, r.password)
}

// keys returns the keys with their chains, and the trusted entries.
func (r *pkcs12Reader) keys(bags []bag) (st store) {
	var certs []*x509.Certificate
	var keyIDs [][]byte // of certs
	for i, b := range bags {
		if b.Type.String() != oidCertBag {
			continue
		}
		if cert, err := b.certificate(); err != nil {
			st.skip(b.name(i), err)
		} else {
			certs, keyIDs = append(certs, cert), append(keyIDs, b.keyID())
			if _, marked := b.attribute(oidTrustedUsage); marked {
				st.trusted = append(st.trusted, cert)
			}
		}
	}
	for i, b := range bags {
		if !b.isKey() {
			continue
		}
		// A renewed certificate and its predecessor may have the same key. The ID names the right one.
		candidates := certs
		if own := slices.IndexFunc(keyIDs, func(id []byte) bool { return len(id) > 0 && bytes.Equal(id, b.keyID()) }); own >= 0 {
			candidates = slices.Concat(certs[own:own+1], certs)
		}
		key, err := r.openKeyBag(b)
		if err == nil {
			err = st.addKey(key, candidates)
		}
		if err != nil {
			st.skip(b.name(i), err)
		}
	}
	return st
}

func (r *pkcs12Reader) openKeyBag(b bag) (crypto.PrivateKey, error) {
	if b.Type.String() == oidKeyBag {
		return parsePKCS8(b.Value.Bytes)
	}
	der, err := []byte(nil), errWrongPassword
	if r.keyPassword != "" {
		der, err = r.decryptPKCS8(b.Value.Bytes, r.keyPassword)
	}
	// keytool ignores -keypass for PKCS12, so configurations have key passwords that were never used.
	if errors.Is(err, errWrongPassword) {
		der, err = r.decryptPKCS8(b.Value.Bytes, r.password)
	}
	switch {
	case err == nil:
		return parsePKCS8(der)
	case !errors.Is(err, errWrongPassword):
		return nil, err
	case r.password == "":
		return nil, r.wrongPassword()
	}
	return nil, r.wrongKeyPassword()
}

// pkcs12Trust returns what Java trusts: the marked certificates, and the first of each key's chain.
func pkcs12Trust(bags []bag) (st store) {
	keys := slices.DeleteFunc(slices.Clone(bags), func(b bag) bool { return !b.isKey() })
	isFirst := true
	var leaves, unmarked []*x509.Certificate
	for i, b := range bags {
		if b.Type.String() != oidCertBag {
			continue
		}
		_, marked := b.attribute(oidTrustedUsage)
		ofKey := slices.ContainsFunc(keys, func(key bag) bool {
			return bytes.Equal(key.keyID(), b.keyID()) && (isFirst || len(b.keyID()) > 0)
		})
		isFirst = false
		cert, err := b.certificate()
		switch {
		case marked || ofKey:
			st.trust(b.name(i), cert, err)
		case err != nil:
			st.skip(b.name(i), err)
		default:
			unmarked = append(unmarked, cert)
		}
		if ofKey && err == nil {
			leaves = append(leaves, cert)
		}
	}
	if names := subjects(withoutIssuers(unmarked, leaves), func(*x509.Certificate) bool { return true }); names != "" {
		st.skip(names, errors.New("not marked as trusted; import the certificates with keytool -importcert, or use a PEM file"))
	}
	return st
}

// withoutIssuers removes from certs one copy of each certificate that completes the chain of a leaf.
func withoutIssuers(certs, leaves []*x509.Certificate) []*x509.Certificate {
	for _, cert := range leaves {
		for !isSelfIssued(cert) {
			i := slices.IndexFunc(certs, func(ca *x509.Certificate) bool { return issued(ca, cert) })
			if i < 0 {
				break
			}
			cert = certs[i]
			certs = slices.Delete(certs, i, i+1)
		}
	}
	return certs
}
