// Package kubecerts is the certificate job of the Helm chart. [Sync] keeps a release's CA and certificates in Kubernetes secrets, and
// gives workloads their config maps. It keeps no other state, so it can be interrupted, repeated, and run beside itself.
package kubecerts

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/omnirelay/leadership/cmd/omnirelay/internal/provision"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/text/inputfile"
)

const (
	clusterFileEntry = "cluster.json"
	// maxClockSkew is how far the clocks of two machines may differ.
	maxClockSkew = 5 * time.Minute
)

type job struct {
	*Plan
	api    *API
	out    io.Writer
	stored map[string]map[string][]byte // the entries of the plan's secrets at the start; nil for a missing secret
}

// Sync makes the objects of a plan exist, and reports what it issues to out. An object that cannot be written does not hold up the others.
func Sync(ctx context.Context, api *API, plan *Plan, out io.Writer) error {
	j := &job{plan, api, out, map[string]map[string][]byte{}}
	if j.CAFile != "" {
		trusted, err := inputfile.Read(j.CAFile, maxObjectBytes)
		if err != nil {
			return err
		}
		return j.publish(ctx, trusted)
	}
	for _, s := range j.Secrets {
		var err error
		if j.stored[s.Name], err = api.secret(ctx, metadata{Namespace: j.Namespace, Name: s.Name}); err != nil {
			return err
		}
	}
	ca, err := j.authority(ctx)
	if err != nil {
		return err
	}
	var problems []error
	for _, s := range j.Secrets {
		if err := j.renew(ctx, ca, s); err != nil {
			problems = append(problems, fmt.Errorf("cannot update the secret %s: %w", s.Name, err))
		}
	}
	return errors.Join(append(problems, j.publish(ctx, ca.trusted))...)
}

// renew writes a secret with one request, so that no pod sees a certificate without its key.
func (j *job) renew(ctx context.Context, ca *authority, s Secret) error {
	data, report := map[string][]byte{s.CA: ca.trusted}, ""
	if s.ClusterFile != "" {
		data[clusterFileEntry] = []byte(j.ClusterFiles[s.ClusterFile])
	}
	for _, c := range s.Certificates {
		r := j.request(ca, c)
		pair := transport.Pair{Cert: j.stored[s.Name][c.Cert], Key: j.stored[s.Name][c.Key]}
		verb := "kept"
		until, usable := j.usableUntil(ca, pair, r)
		if !usable {
			var err error
			if pair, err = provision.IssueVerified(ca.Authority, r); err != nil {
				return err
			}
			verb, until = "issued", r.Until
		}
		data[c.Cert], data[c.Key] = pair.Cert, pair.Key
		report += fmt.Sprintf("%s: %s %s, valid until %s\n", s.Name, verb, r.Identity, stamp(until))
	}
	if err := j.api.applySecret(ctx, metadata{j.Namespace, s.Name, j.Labels}, data); err != nil {
		return err
	}
	fmt.Fprint(j.out, report)
	return nil
}

// request describes a certificate that is issued now.
func (j *job) request(ca *authority, c Certificate) transport.Request {
	now := time.Now()
	r := transport.Request{Identity: transport.Identity{Cluster: j.Cluster, Kind: c.Kind, Name: c.Name, Role: c.Role}, Hosts: c.Hosts,
		From: now.Add(-j.skew()), Until: now.Add(j.lifetime)}
	if end := ca.Certificate().NotAfter; r.Until.After(end) {
		r.Until = end
	}
	return r
}

// skew is how far a certificate is dated back. Warnings begin in the last quarter of its whole validity, so with a short lifetime
// the usual five minutes would make them begin before the renewal.
func (j *job) skew() time.Duration { return min(maxClockSkew, j.lifetime/12) }

// usableUntil returns the expiry of a stored certificate, and whether it may stay in place of the one that r describes.
func (j *job) usableUntil(ca *authority, pair transport.Pair, r transport.Request) (time.Time, bool) {
	parsed, err := tls.X509KeyPair(pair.Cert, pair.Key)
	if err != nil {
		return time.Time{}, false
	}
	cert := parsed.Leaf
	id, err := transport.IdentityOf(cert)
	matches := err == nil && id == r.Identity && cert.CheckSignatureFrom(ca.Certificate()) == nil &&
		!slices.ContainsFunc(r.Hosts, func(host string) bool { return cert.VerifyHostname(host) != nil })
	left := time.Until(cert.NotAfter)
	due := left <= j.lifetime/2 && cert.NotAfter.Before(r.Until) // none outlasts the CA
	tooLong := left > j.lifetime+j.skew()                        // the lifetime was lowered, or a clock was wrong
	return cert.NotAfter, matches && !due && !tooLong
}

// publish gives the workloads the cluster file and the certificates to trust.
func (j *job) publish(ctx context.Context, trusted []byte) error {
	var problems []error
	for _, c := range j.ConfigMaps {
		data := map[string]string{clusterFileEntry: j.ClusterFiles[c.ClusterFile], provision.CACertFile: string(trusted)}
		if err := j.api.applyConfigMap(ctx, metadata{c.Namespace, c.Name, j.Labels}, data); err != nil {
			problems = append(problems, fmt.Errorf("cannot write the config map %s in the namespace %s: %w; if that namespace is gone, remove its entry from workloads",
				c.Name, c.Namespace, err))
			continue
		}
		fmt.Fprintf(j.out, "%s/%s: has the cluster file and the CA\n", c.Namespace, c.Name)
	}
	return errors.Join(problems...)
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }
