package certname

import (
	"bytes"
	"crypto/x509/pkix"
	"encoding/asn1"
	"testing"
)

func subjectOf(values ...string) []byte {
	var subject pkix.RDNSequence
	for _, value := range values {
		subject = append(subject, pkix.RelativeDistinguishedNameSET{{Type: asn1.ObjectIdentifier{2, 5, 4, 3}, Value: value}})
	}
	der, _ := asn1.Marshal(subject) // nil for invalid UTF-8
	return der
}

// No value can imitate another subject, in any spelling.
func FuzzSpellings(f *testing.F) {
	f.Add("é", `\C3\A9`, subjectOf("a", "b"))
	f.Add("a", "a,CN=a", subjectOf())
	f.Fuzz(func(t *testing.T, a, b string, der []byte) {
		_, _ = Spellings(der)
		owners := map[string][]byte{}
		for _, subject := range [][]byte{subjectOf(a), subjectOf(b), subjectOf(a, a)} {
			names, _ := Spellings(subject)
			for _, name := range names {
				if other, taken := owners[name]; taken && !bytes.Equal(other, subject) {
					t.Fatalf("%x and %x are both %s", other, subject, name)
				}
				owners[name] = subject
			}
		}
	})
}
