package conform

import (
	"errors"
	"slices"
)

// certificateExpires renews the member's certificate with a CA, and then lets the first one expire. The nodes decide when,
// because no real date suits a member that is slow to start.
func certificateExpires(ca int) func(*trial) {
	return func(t *trial) {
		t.lead()
		f := t.files
		t.replaceFiles(f.write(caFile, slices.Concat(f.by[oldCA].ca, f.by[newCA].ca)), f.writePair(f.by[ca].renewed))
		t.watch(roundsPerTTL / 4)
		t.script(func(c *cluster) { c.expired, c.ca = true, ca })
		t.forbid(roundsPerTTL*5/4, t.stopped, t.suspicion("The member lost its leadership when its old certificate expired. "+
			"After unauthenticated, it must read its certificate, key and CA files again, and retry on a new connection."))
	}
}

// halfRenewed makes the member connect again while its files hold the new certificate and the old key.
func halfRenewed(t *trial) {
	t.lead()
	t.replaceFiles(t.files.write(certFile, t.files.by[oldCA].renewed.Cert))
	t.failUsedNode(crashed)
	t.forbid(roundsPerTTL*5/4, t.stopped, t.suspicion("The member lost its leadership when a node crashed while its certificate "+
		"did not match its key. It must connect with the last files that it could load."))
}

// replaceFiles takes the results of writing the member's files. The member must not exit from now on.
func (t *trial) replaceFiles(results ...error) {
	if err := errors.Join(results...); err != nil {
		t.abort(err)
	}
	exited := t.proof("The member exited during a renewal of its certificate. It must reconnect, and keep its session.")
	t.ifExits = &exited
}
