package main

import (
	"strings"
	"testing"

	"github.com/omnirelay/leadership/adapters/fence/sqlfence"
)

func TestGuardSQLPrintsOnlyTheMigration(t *testing.T) {
	var out, notes strings.Builder
	if code := run([]string{"guard", "sql"}, &out, &notes); code != 0 || out.String() != sqlfence.Migration || notes.Len() > 0 {
		t.Errorf("exit code %d, output %.200q, notes %q", code, &out, &notes)
	}
}
