package postgres

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

func TestWhichHostIsUsedAndWhen(t *testing.T) {
	for _, c := range []struct {
		hosts []string
		want  string
	}{
		{[]string{"silent", "primary"}, "connected after 250ms"},
		{[]string{"down", "silent", "silent", "primary"}, "connected after 500ms"},
		{[]string{"silent", "promoted after a second"}, "connected after 1.25s"},
		{[]string{"slow", "wrong password"}, "connected after 2s"},
		{[]string{"wrong password", "primary"}, "failed after 0s"},
		{[]string{"down", "promoted after a second"}, "failed after 0s"},
		{[]string{"silent", "down"}, "failed after 5s"},
	} {
		virtual.Test(t, func(t *testing.T) {
			began := time.Now()
			_, err := first(t.Context(), c.hosts, func(ctx context.Context, host string) (*pgx.Conn, error) {
				select {
				case <-time.After(map[string]time.Duration{"silent": connectTimeout, "slow": 2 * time.Second}[host]):
				case <-ctx.Done():
				}
				switch {
				case host == "wrong password":
					return nil, &pgconn.PgError{Code: "28P01"}
				case host == "primary", host == "slow", host == "promoted after a second" && time.Since(began) > time.Second:
					return nil, ctx.Err()
				}
				return nil, errors.New(host)
			})
			if got := fmt.Sprint(map[bool]string{true: "connected", false: "failed"}[err == nil], " after ", time.Since(began)); got != c.want {
				t.Errorf("%q: %s, want %s", c.hosts, got, c.want)
			}
		})
	}
}
