package sqlguard_test

import (
	"crypto/sha256"
	"fmt"
	"testing"

	"github.com/omnirelay/leadership/internal/storage/sqlguard"
)

// The store records a checksum of each released file and refuses a schema with another one.
func TestTheSourceNeverChanges(t *testing.T) {
	for want, source := range map[string]string{
		"6c440e2fcbf190483a9fc540e92b9350aff70e16294b4a180f37929f942ddaea": sqlguard.Source,
		"0b6b6d33fe2c6721b9ea235b5dc72dd3908f745d2f482fd59ee61b2ff72084b6": sqlguard.Columns,
		"64b396be60eee430cb2273664b26bf3c716dc716d2995906424dae3c0b3d0480": sqlguard.RequireFence("@parameters@"),
	} {
		if got := fmt.Sprintf("%x", sha256.Sum256([]byte(source))); got != want {
			t.Errorf("the checksum is %s, want %s: put the change into a new migration", got, want)
		}
	}
}
