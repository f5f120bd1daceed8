//go:build setup

package cluster_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"time"
)

type certificateSpec struct {
	SecretName, CommonName string
	IssuerRef              struct{ Name string }
	Usages, URIs, DNSNames []string
	IPAddresses            []net.IP
}

// issueCertificates does the work of cert-manager's CA issuer: it keeps a secret for every Certificate.
func (k *kubelet) issueCertificates() error {
	group := "/apis/cert-manager.io/v1/namespaces/" + k.namespace
	var certificates struct {
		Items []struct{ Spec certificateSpec }
	}
	if err := k.api.call(http.MethodGet, group+"/certificates", nil, &certificates); err != nil {
		return err
	}
	for _, c := range certificates.Items {
		if k.issued[c.Spec.SecretName] == fmt.Sprint(c.Spec) {
			continue
		}
		var issuer struct {
			Spec struct{ CA struct{ SecretName string } }
		}
		if err := k.api.call(http.MethodGet, group+"/issuers/"+c.Spec.IssuerRef.Name, nil, &issuer); err != nil {
			return err
		}
		var ca struct{ Data map[string][]byte }
		if err := k.api.call(http.MethodGet, k.path("secrets/"+issuer.Spec.CA.SecretName), nil, &ca); err != nil {
			return err
		}
		files, err := c.Spec.issue(ca.Data)
		if err != nil {
			return err
		}
		method, path := http.MethodPost, "secrets"
		if k.issued[c.Spec.SecretName] != "" {
			method, path = http.MethodPut, "secrets/"+c.Spec.SecretName
		}
		if err := k.api.call(method, k.path(path), object{"metadata": object{"name": c.Spec.SecretName}, "data": files}, nil); err != nil {
			return err
		}
		k.issued[c.Spec.SecretName] = fmt.Sprint(c.Spec)
	}
	return nil
}

func (spec certificateSpec) issue(caFiles map[string][]byte) (map[string][]byte, error) {
	ca, err := tls.X509KeyPair(caFiles["tls.crt"], caFiles["tls.key"])
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{Subject: pkix.Name{CommonName: spec.CommonName}, DNSNames: spec.DNSNames, IPAddresses: spec.IPAddresses,
		NotBefore: time.Now(), NotAfter: time.Now().Add(90 * 24 * time.Hour), BasicConstraintsValid: true}
	for _, text := range spec.URIs {
		uri, err := url.Parse(text)
		if err != nil {
			return nil, err
		}
		template.URIs = append(template.URIs, uri)
	}
	for _, usage := range spec.Usages {
		switch usage {
		case "digital signature":
			template.KeyUsage = x509.KeyUsageDigitalSignature
		case "server auth":
			template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
		case "client auth":
			template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageClientAuth)
		default:
			return nil, fmt.Errorf("unknown usage %q", usage)
		}
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	der, err := x509.CreateCertificate(rand.Reader, template, ca.Leaf, key.Public(), ca.PrivateKey)
	if err != nil {
		return nil, err
	}
	keyDER, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return nil, err
	}
	return map[string][]byte{"ca.crt": caFiles["tls.crt"],
		"tls.crt": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		"tls.key": pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: keyDER})}, nil
}
