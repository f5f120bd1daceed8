package config

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/omnirelay/leadership/internal/text/lazy"
)

const (
	// defaultAuditSize leaves room on a 1 GiB volume for a damaged copy of the trail and for the log.
	defaultAuditSize Size = 384 << 20
	// smallStoreAuditSize is the default for stores that keep the trail in memory or under a small quota.
	smallStoreAuditSize Size = 64 << 20
)

// Audit limits the audit trail. The oldest records are dropped when either limit is reached.
type Audit struct {
	MaxSize Size     `yaml:"maxSize" in:"1MiB to 1TiB"`
	MaxAge  Interval `yaml:"maxAge"`
}

func (a Audit) judge(j judge) {
	j.refuseIf(a.MaxAge != Off && time.Duration(a.MaxAge) < time.Second, "maxAge",
		"%v is too short; use at least 1s, such as 90d, or off", time.Duration(a.MaxAge))
}

// Size is a number of bytes. It is written as an integer with an optional unit, such as 512MiB.
type Size int64

var (
	sizeUnits = []string{"B", "KiB", "MiB", "GiB", "TiB"}
	sizeText  = lazy.Regexp(`^(\d{1,18}) ?(B|[KMGT]iB)?$`)
)

// String uses the largest unit that needs no fraction.
func (s Size) String() string {
	unit := 0
	for ; s != 0 && s%1024 == 0 && unit < len(sizeUnits)-1; unit++ {
		s /= 1024
	}
	return strconv.FormatInt(int64(s), 10) + sizeUnits[unit]
}

func parseSize(text string) (Size, error) {
	if m := sizeText().FindStringSubmatch(text); m != nil {
		shift := 10 * max(0, slices.Index(sizeUnits, m[2]))
		if n, err := strconv.ParseInt(m[1], 10, 64); err == nil && n <= math.MaxInt64>>shift {
			return Size(n << shift), nil
		}
	}
	return 0, fmt.Errorf("%q is not a valid size; use a whole number with KiB, MiB, GiB or TiB, such as 512MiB", clip(text))
}
