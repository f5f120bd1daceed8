package ci_test

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// releasedAlerts are the alerts of releases 0.1 to 0.3 that link to their own section of docs/runbooks/alerts.md.
// Operators keep those rule files, so the list only grows.
const releasedAlerts = `AuditDamaged AuditDiskFull AuditGap AuditRetentionShort CAExpires CAExpiresImminently CertificateExpires
CertificateReloadFails Churn ClusterDown DiskSlow DrainStuck ElectionsSlow ElectionWindowMissed JobFailed JobMissed
KeepalivesUnanswered LeadersNotShown LogLinesDropped MemberCertificatesExpire MembersSuspected NodeBehind NodeDown NodeNotReady
NoRegistrar OpenFiles RegistrarChanges RequestsRefused ScopesUnled StoreSilent StreamsRefused`

// The addresses in released alert rules, dashboards and log lines still lead to their runbooks.
func TestReleasedRunbookAddresses(t *testing.T) {
	pages := markdownPages(t, os.DirFS(".."))
	for _, page := range []string{"alerts", "split-brain", "node-damaged", "node-halted"} {
		if name := "docs/runbooks/" + page + ".md"; pages[name] == "" {
			t.Errorf("%s is gone, but a release links to it", name)
		}
	}
	anchors := headingAnchors(pages["docs/runbooks/alerts.md"])
	for alert := range strings.FieldsSeq(releasedAlerts) {
		if anchor := "leadership" + strings.ToLower(alert); !slices.Contains(anchors, anchor) {
			t.Errorf("docs/runbooks/alerts.md#%s is gone, but a released alert rule links to it", anchor)
		}
	}
}
