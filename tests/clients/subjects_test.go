//go:build setup

package clients_test

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/internal/auth/certname"
	"github.com/omnirelay/leadership/internal/text/inputfile"
)

func TestSubjectsAreSpeltAsOpenSSLPrintsThem(t *testing.T) {
	t.Parallel()
	subjects := []string{"/DC=com/DC=corp/OU=Service Accounts/CN=svc+UID=7/emailAddress=a@example.com", `/O=Müller, "Söhne" <a=b>;/CN=# a\\b\+c `}
	for name := range strings.FieldsSeq(`SN serialNumber C L ST street title description businessCategory postalCode postOfficeBox telephoneNumber name GN
		initials generationQualifier dnQualifier pseudonym role organizationIdentifier mail unstructuredName unstructuredAddress
		jurisdictionL jurisdictionST jurisdictionC`) {
		subjects[0] += "/" + name + "=DE"
	}
	for _, subject := range subjects {
		path := filepath.Join(t.TempDir(), "cert.pem")
		outputOf(t, exec.Command("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-utf8", "-subj", subject, "-keyout", path+".key", "-out", path))
		printed, err := exec.Command("openssl", "x509", "-in", path, "-noout", "-subject", "-nameopt", "RFC2253").Output()
		must(t, err)
		certs, err := inputfile.Certificates(path)
		must(t, err)
		if names, err := certname.Spellings(certs[0].RawSubject); !slices.Contains(names, strings.TrimSpace(strings.TrimPrefix(string(printed), "subject="))) {
			t.Errorf("OpenSSL prints %s, but the spellings are %q: %v", printed, names, err)
		}
	}
}
