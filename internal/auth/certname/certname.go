// Package certname spells the subject of a certificate in the ways in which operators copy it. Two different subjects never
// share a spelling.
package certname

import (
	"cmp"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// shortNames are OpenSSL's names for attribute types.
var shortNames = map[string]string{
	"2.5.4.3": "CN", "2.5.4.4": "SN", "2.5.4.5": "serialNumber", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "street",
	"2.5.4.10": "O", "2.5.4.11": "OU", "2.5.4.12": "title", "2.5.4.13": "description", "2.5.4.15": "businessCategory",
	"2.5.4.17": "postalCode", "2.5.4.18": "postOfficeBox", "2.5.4.20": "telephoneNumber", "2.5.4.41": "name", "2.5.4.42": "GN",
	"2.5.4.43": "initials", "2.5.4.44": "generationQualifier", "2.5.4.46": "dnQualifier", "2.5.4.65": "pseudonym", "2.5.4.72": "role",
	"2.5.4.97":                  "organizationIdentifier",
	"0.9.2342.19200300.100.1.1": "UID", "0.9.2342.19200300.100.1.3": "mail", "0.9.2342.19200300.100.1.25": "DC",
	"1.2.840.113549.1.9.1": "emailAddress", "1.2.840.113549.1.9.2": "unstructuredName", "1.2.840.113549.1.9.8": "unstructuredAddress",
	"1.3.6.1.4.1.311.60.2.1.1": "jurisdictionL", "1.3.6.1.4.1.311.60.2.1.2": "jurisdictionST", "1.3.6.1.4.1.311.60.2.1.3": "jurisdictionC",
}

// attributeSET is one relative distinguished name. The suffix of its name makes encoding/asn1 read a SET.
type attributeSET []struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// Spellings returns the RFC 2253 forms of a DER subject: OpenSSL's with readable UTF-8, OpenSSL's default, and Go's. It
// returns none for an empty subject.
func Spellings(der []byte) ([]string, error) {
	var parsed pkix.RDNSequence // unlike a pkix.Name, it keeps repeated attributes
	var raw []attributeSET
	for _, into := range []any{&parsed, &raw} {
		if rest, err := asn1.Unmarshal(der, into); err != nil || len(rest) > 0 {
			return nil, errors.New("the subject of the certificate is malformed")
		}
	}
	if len(raw) == 0 {
		return nil, nil
	}
	return slices.Compact([]string{spell(raw, unicode.MaxRune), spell(raw, unicode.MaxASCII), parsed.String()}), nil
}

func spell(subject []attributeSET, highest rune) string {
	var names []string
	for _, set := range slices.Backward(subject) {
		var attributes []string
		for _, a := range slices.Backward(set) {
			name, text := shortNames[a.Type.String()], ""
			if _, err := asn1.Unmarshal(a.Value.FullBytes, &text); err != nil || name == "" || !utf8.ValidString(text) {
				attributes = append(attributes, fmt.Sprintf("%s=#%X", cmp.Or(name, a.Type.String()), a.Value.FullBytes))
			} else {
				attributes = append(attributes, name+"="+escape(text, highest))
			}
		}
		names = append(names, strings.Join(attributes, "+"))
	}
	return strings.Join(names, ",")
}

// escape writes the characters above highest, and unprintable ones, as hexadecimal bytes.
func escape(text string, highest rune) string {
	var out strings.Builder
	for i, r := range text {
		switch {
		case r > highest || !unicode.IsPrint(r) || r == unicode.ReplacementChar:
			for _, b := range []byte(string(r)) {
				fmt.Fprintf(&out, `\%02X`, b)
			}
		case strings.ContainsRune(`,+"\<>;`, r), i == 0 && (r == '#' || r == ' '), i == len(text)-1 && r == ' ':
			out.WriteString(`\` + string(r))
		default:
			out.WriteRune(r)
		}
	}
	return out.String()
}
