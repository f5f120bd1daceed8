package direct_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/internal/testkit/memstore"
)

// The copies recover from lost writes without an operator, so only the page can tell that jobs may run again.
func TestThePageWarnsOfLostWrites(t *testing.T) {
	for name, c := range map[string]struct {
		data  func(older *store.Memory) *store.Memory
		warns bool
	}{
		"a restart":  {func(*store.Memory) *store.Memory { return nil }, false},
		"a rollback": {func(older *store.Memory) *store.Memory { return older }, true},
		"an erasure": {func(*store.Memory) *store.Memory { return &store.Memory{} }, true},
	} {
		for _, jobsMeanwhile := range []int{0, 10} { // they make the log longer than it was, before the page looks
			withPickyStore(t, fmt.Sprintf("%s and %d jobs", name, jobsMeanwhile), func(s *pickyStore) {
				run := func(keys int) {
					for range keys {
						for s.runJob(time.Now().Format(time.RFC3339Nano)) != nil { // elections wait after a restart
							time.Sleep(time.Second)
						}
					}
				}
				run(1)
				older := s.server.Backup()
				run(2)
				page, link := s.start(direct.Options{Health: &health.Watch{}}, acceptsAll)
				want := func(warns bool) {
					s.Helper()
					_, v := s.readVerdict(page)
					if warned := len(v.Troubles) == 1 && v.Troubles[0].Code == health.StoreDamaged; warned != warns || !warns && len(v.Troubles) > 0 {
						s.Errorf("the troubles are %v; want a warning: %v", v.Troubles, warns)
					}
				}
				want(false)
				link.Set(memstore.Refusing)
				s.server.Restart(c.data(older))
				run(jobsMeanwhile)
				link.Set(memstore.Up)
				time.Sleep(time.Minute)
				want(c.warns)
				time.Sleep(health.StoreDamaged.Lingers())
				want(false)
			})
		}
	}
}
