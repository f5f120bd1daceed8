package allstores

import (
	"context"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/node"
	"github.com/omnirelay/leadership/adapters/stores"
	corestore "github.com/omnirelay/leadership/core/store"
)

func TestASlowStoreOnlyLengthensTimeouts(t *testing.T) {
	for timeout, want := range map[time.Duration]time.Duration{0: 0, time.Second: 4 * time.Second, 9 * time.Second: 9 * time.Second} {
		call := &corestore.Call{Timeout: timeout}
		if got := (slowStore{minTimeout: 4 * time.Second}).lengthen(call).Timeout; got != want || call.Timeout != timeout {
			t.Errorf("%v became %v, want %v; the caller's call has %v", timeout, got, want, call.Timeout)
		}
	}
}

func TestASlowStoreStillReportsItsRisks(t *testing.T) {
	if _, ok := node.Store(slowStore{}).(interface {
		Expiry(context.Context) stores.Expiry
		Uncompacted(context.Context) (bool, error)
	}); !ok {
		t.Error("a node would report neither a lifecycle rule nor a lack of compaction")
	}
}
