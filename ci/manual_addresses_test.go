package ci_test

import (
	"os"
	"strings"
	"testing"
)

// releasedAddresses are the addresses under docs/ that the messages, help texts, alert rules and dashboard of 1.0 and 1.1 name.
const releasedAddresses = `build/controllers.md build/direct.md build/embedding.md build/failover.md build/failover.md#witnesses
build/fencing.md build/jobs.md build/members.md build/mesh-run.md build/node.md build/placement.md build/python.md build/shards.md
operate/audit.md operate/backup.md operate/deploy.md operate/gossip.md operate/helm-certificates.md
operate/helm-certificates.md#replace-the-ca operate/helm-certificates.md#without-helm operate/helm.md operate/helm.md#add-nodes
operate/helm.md#backups operate/helm.md#certificates operate/helm.md#remove-nodes operate/helm.md#restore-a-backup
operate/helm.md#the-example-application operate/helm.md#the-example-controller operate/helm.md#upgrade-while-a-pod-is-down
operate/mesh.md operate/monitoring.md operate/security.md operate/security.md#replacing-the-ca operate/stores.md operate/upgrades.md
reference/api.md reference/cli.md reference/configuration.md reference/errors.md reference/guarantees.md reference/shards.md
reference/simrun.md reference/simrun.md#estimate-recovery runbooks/alerts.md#leadershipexportstale
runbooks/alerts.md#leadershipnodedown runbooks/alerts.md#leadershipnoverdict runbooks/issuer.md runbooks/log-set-back.md
runbooks/node-damaged.md runbooks/node-halted.md runbooks/nodes.md runbooks/overload.md runbooks/split-brain.md runbooks/troubles.md
runbooks/troubles.md#caller-certificate-expires runbooks/troubles.md#cluster-down runbooks/troubles.md#failover-slow
runbooks/troubles.md#job-failed runbooks/troubles.md#no-registrar runbooks/troubles.md#node-lost runbooks/troubles.md#node-not-ready
runbooks/troubles.md#scope-not-served runbooks/troubles.md#shards-not-served runbooks/troubles.md#split-brain
runbooks/troubles.md#store-unavailable start/tutorial.md`

// The previous release runs beside this one, so the addresses that it shows must still lead to their pages.
func TestReleasedAddresses(t *testing.T) {
	pages := markdownPages(t, os.DirFS(".."))
	for address := range strings.FieldsSeq(releasedAddresses) {
		if !exists(pages, "docs/"+address) {
			t.Errorf("docs/%s is gone, but the previous release links to it", address)
		}
	}
}
