package direct_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
)

func TestLeaderIsNeverStale(t *testing.T) {
	withDatabase(t, func(d *database) {
		reader, link := d.open(client.Options{})
		want := func(want client.Token) {
			d.Helper()
			got, led, err := reader.Leader(d.Context(), "work")
			if err != nil || led != (want.Fence != 0) || got.Fence != want.Fence || got.Process != want.Process || got.LeaderID != want.LeaderID {
				d.Errorf("got %+v, %t, %v; want %+v", got, led, err, want)
			}
		}
		want(client.Token{})
		leader, _ := d.campaign()
		want(d.awaitLead(leader))
		leader.Close()
		want(client.Token{})

		for _, scope := range []string{"", "work/*"} {
			if _, _, err := reader.Leader(d.Context(), scope); err == nil {
				d.Errorf("the scope %q was accepted", scope)
			}
		}
		link.cut.Store(true)
		ctx, cancel := context.WithTimeout(d.Context(), time.Second)
		defer cancel()
		if _, _, err := reader.Leader(ctx, "work"); !errors.Is(err, context.DeadlineExceeded) {
			d.Errorf("without the store: %v", err)
		}
		reader.Close()
		if _, _, err := reader.Leader(d.Context(), "work"); !errors.Is(err, client.ErrClosed) {
			d.Errorf("after Close: %v", err)
		}
	})
}
