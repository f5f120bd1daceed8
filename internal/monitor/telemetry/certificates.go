package telemetry

import "time"

// CertificateStats describes the certificates that a node depends on, other than its own.
type CertificateStats struct {
	// CAExpires is the first expiry among the CAs of the node's own certificate.
	CAExpires time.Time
	// MemberExpires is the first expiry among the members that use the node. It is zero if there are none.
	MemberExpires time.Time
	// MembersExpiring counts the members whose certificates should have been renewed.
	MembersExpiring uint64
	// CallerExpires is the first expiry among all members and clients that use the node. It is zero if there are none.
	CallerExpires time.Time
	// CallersExpiring counts their certificates that should have been renewed, once for each address that uses one.
	CallersExpiring uint64
	// ReloadFailing is true while the node refuses the contents of its certificate files.
	ReloadFailing bool
}

// WatchCertificates adds the metrics of certificates. It must be called at most once. Each scrape calls stats.
func (m *Metrics) WatchCertificates(stats func() CertificateStats) {
	m.registry.MustRegister(collector{namespace, func(r *reading) {
		s := stats()
		timestamp := func(name, help string, t time.Time) {
			if seconds := t.Unix(); seconds > 0 {
				r.one(name, help, uint64(seconds))
			}
		}
		timestamp("ca_expiry_timestamp_seconds", "When the first of the root and intermediate CAs of this node's certificate expires, in Unix time.", s.CAExpires)
		timestamp("member_certificate_expiry_timestamp_seconds", "When the first certificate of a member that uses this node expires, in Unix time. It is absent without such a member.", s.MemberExpires)
		r.one("member_certificates_expiring", "Members that use this node with a certificate that expires soon. The node's log names them.", s.MembersExpiring)
		timestamp("caller_certificate_expiry_timestamp_seconds", "When the first certificate of a member or client that uses this node expires, in Unix time. It is absent without such a caller.", s.CallerExpires)
		r.one("caller_certificates_expiring", "Certificates of members and clients that expire soon, counted once for each address that uses this node. `omnirelay status` names them.", s.CallersExpiring)
		r.one("certificate_reload_failing", "1 while the node refuses its certificate files and keeps their previous contents. The node's log says why.", truth(s.ReloadFailing))
	}})
}
