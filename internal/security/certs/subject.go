package certs

import (
	"crypto/x509"
	"encoding/asn1"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// keywords are the attribute names of RFC 2253. Other attributes, including
// email addresses, appear as an OID with a hexadecimal value.
var keywords = map[string]string{
	"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET", "2.5.4.10": "O", "2.5.4.11": "OU",
	"0.9.2342.19200300.100.1.25": "DC", "0.9.2342.19200300.100.1.1": "UID",
}

type attribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// attributeSET is a relative distinguished name. encoding/asn1 reads the suffix.
type attributeSET []attribute

// Subject formats a certificate's subject as Java's X500Principal.getName does.
// ACLs and mapping rules are written against that text.
func Subject(cert *x509.Certificate) string { return formatName(cert.RawSubject) }

func formatName(der []byte) string {
	var names []attributeSET
	if _, err := asn1.Unmarshal(der, &names); err != nil {
		return "#" + hex.EncodeToString(der) // still unique to the subject
	}
	var parts []string
	for _, name := range slices.Backward(names) {
		var attributes []string
		for _, a := range name {
			attributes = append(attributes, a.String())
		}
		parts = append(parts, strings.Join(attributes, "+"))
	}
	return strings.Join(parts, ",")
}

// canonicalName returns a text that is equal for names that differ only in string types, case
// and spacing (RFC 5280, section 7.1). The text of a name starts with those of its ancestors.
func canonicalName(der []byte) string {
	var names []attributeSET
	if _, err := asn1.Unmarshal(der, &names); err != nil {
		return "#" + hex.EncodeToString(der)
	}
	var out strings.Builder
	for _, name := range names {
		var attributes []string
		for _, a := range name {
			value := "#" + hex.EncodeToString(a.Value.FullBytes)
			if text, ok := decodeString(a.Value); ok {
				value = strconv.Quote(strings.ToLower(strings.Join(strings.Fields(text), " ")))
			}
			attributes = append(attributes, a.Type.String()+"="+value)
		}
		slices.Sort(attributes)
		out.WriteString(strings.Join(attributes, "+") + ",")
	}
	return out.String()
}

func (a attribute) String() string {
	name, known := keywords[a.Type.String()]
	if !known {
		name = a.Type.String()
	}
	text, ok := decodeString(a.Value)
	if !known || !ok {
		return name + "=#" + hex.EncodeToString(a.Value.FullBytes)
	}
	const blanks = " \r"
	start, end := len(text)-len(strings.TrimLeft(text, blanks)), len(strings.TrimRight(text, blanks))
	out := []byte(name + "=")
	for i, c := range []byte(text) {
		switch {
		case c == 0:
			out = append(out, `\00`...)
		case i < start, i >= end, strings.IndexByte(`,=+<>#;"\`, c) >= 0:
			out = append(out, '\\', c)
		default:
			out = append(out, c)
		}
	}
	return string(out)
}

func decodeString(v asn1.RawValue) (string, bool) {
	var units []uint16
	switch v.Tag {
	case asn1.TagUTF8String, asn1.TagPrintableString, asn1.TagIA5String, asn1.TagGeneralString:
		return string(v.Bytes), utf8.Valid(v.Bytes)
	case asn1.TagT61String:
		for _, c := range v.Bytes {
			units = append(units, uint16(c))
		}
	case asn1.TagBMPString:
		for i := 0; i+1 < len(v.Bytes); i += 2 {
			units = append(units, uint16(v.Bytes[i])<<8|uint16(v.Bytes[i+1]))
		}
	default:
		return "", false
	}
	return string(utf16.Decode(units)), true
}

// alternativeNames lists a certificate's subject alternative names.
func alternativeNames(cert *x509.Certificate) []string {
	var names []string
	for _, name := range cert.DNSNames {
		names = append(names, "DNS:"+name)
	}
	for _, ip := range cert.IPAddresses {
		names = append(names, "IP:"+ip.String())
	}
	for _, address := range cert.EmailAddresses {
		names = append(names, "email:"+address)
	}
	for _, uri := range cert.URIs {
		names = append(names, "URI:"+uri.String())
	}
	return names
}
