package certs

import (
	"bytes"
	"encoding/asn1"
	"errors"
)

// maxBERDepth bounds the recursion. A PKCS12 store nests about ten values.
const maxBERDepth = 32

const (
	constructedBit = 0x20
	sequenceTag    = asn1.TagSequence | constructedBit
)

var errMalformedBER = errors.New("malformed ASN.1")

// unmarshalBER is asn1.Unmarshal for the looser encoding that Bouncy Castle, NSS and Windows
// write. Like Java, it ignores what follows the value.
func unmarshalBER[T any](ber []byte, value *T) error {
	der, _, err := toDER(ber, 0)
	if err != nil {
		return err
	}
	if _, err := asn1.Unmarshal(der, value); err != nil {
		return errMalformedBER // encoding/asn1 would print its internal state
	}
	return nil
}

// toDER encodes the first value of ber again, with definite and minimal lengths, and with
// each octet string in one piece.
func toDER(ber []byte, depth int) (der, rest []byte, err error) {
	tag, content, rest, err := readBER(ber, depth)
	if err != nil {
		return nil, nil, err
	}
	der, err = asn1.Marshal(asn1.RawValue{Class: int(tag >> 6), Tag: int(tag & 0x1f), IsCompound: tag&constructedBit != 0, Bytes: content})
	return der, rest, err
}

// readBER returns the tag of the first value, and its content as DER.
func readBER(ber []byte, depth int) (tag byte, content, rest []byte, err error) {
	const indefinite = 0x80
	if len(ber) < 2 || ber[0]&0x1f == 0x1f || depth > maxBERDepth {
		return 0, nil, nil, errMalformedBER
	}
	tag, length, body := ber[0], int(ber[1]), ber[2:]
	if length == indefinite && tag&constructedBit != 0 {
		return readConstructed(tag, body, true, depth)
	}
	if length >= indefinite {
		size := length - indefinite
		if size == 0 || size > len(body) {
			return 0, nil, nil, errMalformedBER
		}
		length = 0
		for _, b := range body[:size] {
			length = min(length<<8|int(b), len(body)) // too long in any case, and cannot overflow
		}
		body = body[size:]
	}
	if length > len(body) {
		return 0, nil, nil, errMalformedBER
	}
	content = body[:length]
	if tag&constructedBit != 0 {
		tag, content, _, err = readConstructed(tag, content, false, depth)
	}
	return tag, content, body[length:], err
}

// readConstructed reads values up to two zero bytes if terminated is set, or else to the end of body.
func readConstructed(tag byte, body []byte, terminated bool, depth int) (_ byte, content, rest []byte, err error) {
	pieces := tag == asn1.TagOctetString|constructedBit
	if pieces {
		tag = asn1.TagOctetString
	}
	for terminated || len(body) > 0 {
		if rest, ends := bytes.CutPrefix(body, []byte{0, 0}); ends && terminated {
			return tag, content, rest, nil
		}
		var child []byte
		if pieces {
			_, child, body, err = readBER(body, depth+1)
		} else {
			child, body, err = toDER(body, depth+1)
		}
		if err != nil {
			return 0, nil, nil, err
		}
		content = append(content, child...)
	}
	return tag, content, nil, nil
}
