package direct_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/testkit/memstore"
)

func TestAResultIsDeliveredAfterItsCallHasGivenUp(t *testing.T) {
	withFleet(t, func(f *fleet) {
		p, scope := f.near(client.Options{TTL: 5 * time.Second}), client.Scope{ID: "report"}
		_, err := p.Once(f.Context(), scope, "key", func(context.Context, client.Token) error { p.Set(memstore.Refusing); return nil })
		if !errors.Is(err, client.ErrNotRecorded) {
			f.Fatalf("got %v without a store", err)
		}
		<-time.After(5 * time.Minute)
		p.Set(memstore.Up)
		<-time.After(time.Minute)
		if ran, err := f.near(client.Options{}).Once(f.Context(), scope, "key", nothing); ran || err != nil {
			f.Errorf("the key ran again: %v, %v", ran, err)
		}
	})
}
