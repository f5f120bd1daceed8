package ci_test

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// releasedAlerts are the alerts of releases 0.1 to 0.9 that link to their own section of docs/runbooks/alerts.md.
// Operators keep those rule files, so the list only grows.
const releasedAlerts = `AuditDamaged AuditDiskFull AuditGap AuditRetentionShort CAExpires CAExpiresImminently CertificateExpires
CertificateReloadFails Churn ClusterDown ConfigReloadFails DiskSlow DrainStuck ElectionsSlow ElectionWindowMissed JobFailed JobMissed
KeepalivesUnanswered LeadersNotShown LogLinesDropped MemberCertificatesExpire MembersSuspected NodeBehind NodeDown NodeNotReady
NoRegistrar OpenFiles RegistrarChanges RequestsRefused ScopesUnled StoreSilent StreamsRefused
CallerCertificatesExpire LoadingSlow MoreJobProblems MoreNotServed RenewalsSlow ScopeNotServed ShardsLackRoom ShardsNotOpen ShardsNotServed
TrustOutdated VoterLost`

// releasedAddresses are the other addresses under docs/ that messages, help texts and dashboards of 0.4 name.
const releasedAddresses = `build/direct.md build/fencing.md build/jobs.md build/members.md build/mesh-run.md build/python.md
build/tokens.md build/witness.md operate/deploy.md operate/helm.md#add-nodes operate/helm.md#remove-nodes
operate/helm.md#upgrade-while-a-pod-is-down operate/redis.md operate/s3.md operate/security.md reference/api.md reference/cli.md
reference/configuration.md reference/errors.md runbooks/node-damaged.md runbooks/node-halted.md runbooks/nodes-add.md
runbooks/split-brain.md`

// The addresses in released alert rules, dashboards and messages still lead to their pages.
func TestReleasedAddresses(t *testing.T) {
	pages := markdownPages(t, os.DirFS(".."))
	for address := range strings.FieldsSeq(releasedAddresses) {
		if !exists(pages, "docs/"+address) {
			t.Errorf("docs/%s is gone, but a release links to it", address)
		}
	}
	anchors := headingAnchors(pages["docs/runbooks/alerts.md"])
	for alert := range strings.FieldsSeq(releasedAlerts) {
		if anchor := "leadership" + strings.ToLower(alert); !slices.Contains(anchors, anchor) {
			t.Errorf("docs/runbooks/alerts.md#%s is gone, but a released alert rule links to it", anchor)
		}
	}
}
