package direct

import (
	"crypto/sha256"
	"fmt"
	"os"

	"github.com/omnirelay/leadership/internal/system/clock"
)

// bootClock is a test's clock that several copies share, as the processes of one host share theirs.
type bootClock interface{ BootID() string }

// bootID returns what [log.Config.BootID] needs for a clock. It is empty on systems other than Linux.
func bootID(c clock.Source) string {
	switch c := c.(type) {
	case bootClock:
		return c.BootID()
	case nil, *clock.Clock:
		boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
		if err != nil {
			return ""
		}
		offsets, _ := os.ReadFile("/proc/self/timens_offsets") // a kernel without it has no time namespaces
		return fmt.Sprintf("%.8x", sha256.Sum256(append(boot, offsets...)))
	}
	return ""
}
