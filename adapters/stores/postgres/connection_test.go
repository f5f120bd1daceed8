package postgres

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
)

func TestARefusedLoginDoesNotQuoteAPasswordInTheUser(t *testing.T) {
	s := newDirectServer("", nil)
	for code, message := range map[string]string{
		"28P01": `password authentication failed for user "app;hunter2"`,
		"28000": `no pg_hba.conf entry for host "::1", user "app,hunter2", database "shop", no encryption`,
	} {
		if got := s.explain(&pgconn.PgError{Code: code, Message: message}).Error(); strings.Contains(got, "hunter2") {
			t.Errorf("the password is in %q", got)
		}
		plain := strings.NewReplacer(";hunter2", "", ",hunter2", "").Replace(message)
		if got := s.explain(&pgconn.PgError{Code: code, Message: plain}).Error(); !strings.Contains(got, plain) {
			t.Errorf("got %q, want the server's message %q", got, plain)
		}
	}
}
