package node

import (
	"testing"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// The worst case: 500 copies and their 500 replacements all reach the same node at the same moment.
func TestDefaultLimitsFitALargeService(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const requests, streams = 6, 2 // of each copy
		limits := accessLimits(new(config.Default()))
		limiter, err := access.NewLimiter(limits)
		if err != nil || limits.Quotas.SpareEventStreams < 2*1000 {
			t.Fatalf("%+v: %v", limits, err)
		}
		copies := func(c access.Caller) (n int) {
			for ; ; n++ {
				for range requests {
					if limiter.Request(c) != nil {
						return n
					}
				}
				for range streams {
					if _, err := limiter.Stream(c); err != nil {
						return n
					}
				}
			}
		}
		for _, c := range []access.Caller{{Key: "routers", Role: access.RoleRead}, {Key: "routing workers", Member: "a"}} {
			if n := copies(c); n < 1000 {
				t.Errorf("%d %s fit", n, c.Key)
			}
		}
		for _, c := range []access.Caller{access.Anonymous("127.0.0.1:1"), {Key: "failures"}} {
			if n := copies(c); n != limits.StreamsPerCaller/streams {
				t.Errorf("%s has room for %d copies", c.Key, n)
			}
		}
	})
}
