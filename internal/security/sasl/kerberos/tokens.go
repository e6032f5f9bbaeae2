package kerberos

import (
	"bytes"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"

	"github.com/jcmturner/gokrb5/v8/asn1tools"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/types"
)

// The token identifiers of RFC 4121, section 4.1.
const (
	requestToken = 0x01
	replyToken   = 0x02
)

// The checksum of an authenticator (RFC 4121, section 4.1.1), little-endian:
//
//	0   4  length of the channel binding, 16
//	4  16  channel binding, which SASL does not use
//	20  4  context flags
const (
	bindingLength = 16
	flagsOffset   = 20
	checksumBytes = 24
)

// noSecurityLayer is the bit of RFC 4752 for authentication only. Kafka has no other layer.
const noSecurityLayer = 0x01

// frame adds the header of RFC 2743, section 3.1, to a Kerberos message.
func frame(id byte, message []byte) []byte {
	return asn1tools.AddASNAppTag(append(framePrefix(id), message...), 0)
}

func unframe(id byte, token []byte) (message []byte, ok bool) {
	var outer asn1.RawValue
	if _, err := asn1.Unmarshal(token, &outer); err != nil || outer.Class != asn1.ClassApplication || outer.Tag != 0 {
		return nil, false
	}
	return bytes.CutPrefix(outer.Bytes, framePrefix(id))
}

func framePrefix(id byte) []byte {
	oid, _ := asn1.Marshal(asn1.ObjectIdentifier(gssapi.OIDKRB5.OID())) // a valid constant
	return append(oid, id, 0)
}

// aesTypes are the supported encryption types, in MIT's order of preference.
var aesTypes = []int32{
	etypeID.AES256_CTS_HMAC_SHA1_96, etypeID.AES128_CTS_HMAC_SHA1_96,
	etypeID.AES256_CTS_HMAC_SHA384_192, etypeID.AES128_CTS_HMAC_SHA256_128,
}

// checkKeyType refuses the old encryption types, whose wrap tokens have another format.
func checkKeyType(key types.EncryptionKey) error {
	if slices.Contains(aesTypes, key.KeyType) {
		return nil
	}
	return fmt.Errorf("the session key has the encryption type %d; give the service principal AES keys", key.KeyType)
}

// side is the sender of a wrap token.
type side struct {
	flags byte
	usage uint32
}

var (
	initiator = side{0x00, keyusage.GSSAPI_INITIATOR_SEAL}
	acceptor  = side{0x01, keyusage.GSSAPI_ACCEPTOR_SEAL}
)

// wrapLayers returns the signed message that offers or chooses no security layer.
func (s side) wrapLayers(key types.EncryptionKey, sequence int64) ([]byte, error) {
	token := gssapi.WrapToken{Flags: s.flags, SndSeqNum: uint64(uint32(sequence)), Payload: []byte{noSecurityLayer, 0, 0, 0}}
	if err := token.SetCheckSum(key, s.usage); err != nil {
		return nil, err
	}
	token.EC = uint16(len(token.CheckSum))
	return token.Marshal()
}

// verifyLayers checks that side s has signed the message, and can do without a security layer.
// Like Kafka, it ignores the authorization id that may follow.
func (s side) verifyLayers(key types.EncryptionKey, message []byte) error {
	var token gssapi.WrapToken
	if len(message) > gssapi.HdrLen {
		// Windows rotates the bytes after the header (RFC 4121, section 4.2.5); gokrb5 does not undo it.
		header, body := message[:gssapi.HdrLen], message[gssapi.HdrLen:]
		rotation := (int(header[6])<<8 | int(header[7])) % len(body)
		message = slices.Concat(header, body[rotation:], body[:rotation])
	}
	if err := token.Unmarshal(message, s == acceptor); err != nil {
		return fmt.Errorf("malformed GSSAPI wrap token: %w", err)
	}
	if ok, _ := token.Verify(key, s.usage); !ok { // the error quotes the correct checksum
		return errors.New("the GSSAPI wrap token has the wrong checksum")
	}
	if len(token.Payload) < 4 || token.Payload[0]&noSecurityLayer == 0 {
		return errors.New("the peer requires a GSSAPI security layer, which Kafka does not have; use SASL_SSL for encryption")
	}
	return nil
}

// seal encodes and encrypts the secret part of a Kerberos message.
func seal(part any, applicationTag int, key types.EncryptionKey, usage uint32) (types.EncryptedData, error) {
	plain, err := marshal(part, applicationTag)
	if err != nil {
		return types.EncryptedData{}, err
	}
	return crypto.GetEncryptedData(plain, key, usage, 0)
}

func marshal(message any, applicationTag int) ([]byte, error) {
	return asn1.MarshalWithParams(message, fmt.Sprintf("application,explicit,tag:%d", applicationTag))
}
