package direct_test

import (
	"fmt"
	"testing"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// Every command and every job starts a copy, which applies all entries after the snapshot.
func TestAFewEntriesWithManyRecordsAreReplacedByASnapshot(t *testing.T) {
	withDatabase(t, func(d *database) {
		c, conn := d.campaign()
		d.awaitLead(c)
		for first := 0; first <= log.MaxReplayRecords; first += core.MaxScopesPerCmd {
			r := &controlpb.DeclareScopesRequest{}
			for i := range core.MaxScopesPerCmd {
				r.Scopes = append(r.Scopes, &controlpb.ScopeSpec{Id: fmt.Sprint("s", first+i)})
			}
			if _, err := controlpb.NewLeadershipRegistryServiceClient(c).DeclareScopes(d.Context(), r); err != nil {
				d.Fatal(err)
			}
		}
		reader, err := stores.Open(d.Context(), conn, store.DirectCluster)
		if err != nil {
			d.Fatal(err)
		}
		defer func() { _ = reader.Close() }()
		poll.Until(d, "a snapshot for a new copy", func() bool {
			return reader.Do(d.Context(), &store.Call{Fetch: &store.Fetch{MaxBytes: 1}}).Snapshot != nil
		})
	})
}
