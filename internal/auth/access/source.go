package access

import (
	"cmp"
	"crypto/x509"
	"fmt"

	"github.com/omnirelay/leadership/internal/auth/issuerkeys"
	"github.com/omnirelay/leadership/internal/auth/jwks"
	"github.com/omnirelay/leadership/internal/auth/trust"
	"github.com/omnirelay/leadership/internal/network/watched"
	"github.com/omnirelay/leadership/internal/text/inputfile"
)

// source follows the files or the URL of one issuer. [Options.Bearer] is a source without a name.
type source struct {
	Issuer
	// One of these three is set.
	caFile  *watched.Files[[]*x509.Certificate]
	keyFile *watched.Files[*jwks.Set]
	remote  *issuerkeys.Remote

	fetchCA    *watched.Files[*x509.CertPool]
	fetchToken *watched.Files[string]
}

func openSources(o Options) (all []trusted, _ error) {
	for n, i := range o.Issuers {
		s := &source{Issuer: i}
		if err := s.open(o); err != nil {
			return nil, fmt.Errorf("issuers[%d]: %w", n, err)
		}
		all = append(all, trusted{source: s})
	}
	if b := o.Bearer; b.JWKS != "" {
		s := &source{Issuer: Issuer{Issuer: b.Issuer, JWKS: b.JWKS, JWKSCA: b.CA}}
		return append(all, trusted{source: s}), s.open(o)
	}
	return all, nil
}

func (s *source) isBearer() bool { return s.Name == "" }

func (s *source) setting() string {
	if s.isBearer() {
		return "access.bearer"
	}
	return "access.issuers[" + s.Name + "]"
}

func (s *source) origin() issuerkeys.Origin {
	return issuerkeys.Origin{Issuer: cmp.Or(s.Issuer.Issuer, s.TrustDomain), URL: s.JWKS, Bearer: s.isBearer()}
}

// open reads the source's files, which must be valid now.
func (s *source) open(o Options) (err error) {
	switch {
	case s.CA != "":
		s.caFile, err = watched.Open("the CAs of issuer "+s.Name, o.Logger, func() ([]*x509.Certificate, error) { return o.readRoots(s.CA) }, s.CA)
		return err
	case !s.isRemote():
		s.keyFile, err = watched.Open("the keys of "+s.setting(), o.Logger, s.readKeys, s.JWKS)
	case s.JWKSCA != "":
		s.fetchCA, err = watched.Open("the CAs for the URL of "+s.setting(), o.Logger, func() (*x509.CertPool, error) { return inputfile.Roots(s.JWKSCA) }, s.JWKSCA)
		if err != nil {
			return fmt.Errorf("the CA certificates for the keys of bearer tokens: %w", err)
		}
	}
	if err == nil && s.JWKSTokenFile != "" {
		s.fetchToken, err = watched.OpenToken(s.JWKSTokenFile, o.Logger)
	}
	if err != nil {
		return fmt.Errorf("the keys of bearer tokens: %w", err)
	}
	if s.IssuerFromToken {
		s.Issuer.Issuer, err = s.ownIssuer()
	}
	return err
}

func (s *source) readKeys() (*jwks.Set, error) {
	data, err := inputfile.Read(s.JWKS, inputfile.MaxSize)
	if err != nil {
		return nil, err
	}
	keys, err := s.origin().Format().Parse(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.JWKS, err)
	}
	return keys, nil
}

func (s *source) read() trusted { return trusted{s, contentOf(s.caFile), s.currentKeys()} }

func (s *source) currentKeys() *jwks.Set {
	if s.remote != nil {
		return s.remote.Keys()
	}
	return contentOf(s.keyFile)
}

func (s *source) credentials() (*x509.CertPool, string) {
	return contentOf(s.fetchCA), contentOf(s.fetchToken)
}

func (s *source) problems() []trust.Problem {
	all := trust.Report(trust.FileRefused, s.setting(), cmp.Or(refusalOf(s.caFile), refusalOf(s.keyFile), refusalOf(s.fetchCA), refusalOf(s.fetchToken)))
	if s.IssuerFromToken {
		all = append(all, s.ownIssuerProblems()...)
	}
	if s.remote != nil {
		all = append(all, s.remote.Problems(s.setting())...)
	}
	return all
}

func contentOf[T any](f *watched.Files[T]) (none T) {
	if f == nil {
		return none
	}
	return f.Get()
}

func refusalOf[T any](f *watched.Files[T]) error {
	if f == nil {
		return nil
	}
	return f.Err()
}
