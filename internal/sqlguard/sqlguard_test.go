package sqlguard_test

import (
	"crypto/sha256"
	"fmt"
	"testing"

	"github.com/omnirelay/leadership/internal/sqlguard"
)

// The store records a checksum of Source and refuses a schema with another one.
func TestTheSourceNeverChanges(t *testing.T) {
	const want = "6c440e2fcbf190483a9fc540e92b9350aff70e16294b4a180f37929f942ddaea"
	if got := fmt.Sprintf("%x", sha256.Sum256([]byte(sqlguard.Source))); got != want {
		t.Errorf("the checksum is %s, want %s: put the change into a new migration", got, want)
	}
}
