// Package sqlguard holds the one source of the fencing guard for PostgreSQL. Package sqlfence installs it in a schema
// of its own, and the PostgreSQL store installs it beside the log.
package sqlguard

import (
	_ "embed"
	"strings"
)

// Source creates the guard, or upgrades that of an earlier release without changing a high-water mark. It is part of a
// migration of the store, so it never changes after a release: put a later change into a new file.
//
// The installer must first create the schema and, in it, the view published_fence(scope, fence), which lists fencing
// tokens that are known from elsewhere. It must also replace three placeholders: @schema@ with the quoted name of the
// schema, @name@ with its plain name, and @settings@ with the prefix of the settings scope, fence and timeout.
//
//go:embed 0004_guard.sql
var Source string

// Columns must run after [Source], with the same placeholders. It makes guard refuse columns that its trigger cannot
// read. It is a migration of the store too.
//
//go:embed 0007_guard_columns.sql
var Columns string

//go:embed 0009_require_fence.sql
var requireFence string

// RequireFence returns the SQL that must run after [Columns], with the same placeholders. It makes admit enough for a
// transaction, and creates a function guard that takes require_fence. It is a migration of the store too.
//
// The installer declares that function's parameters target, scope, scope_column, fence_column and require_fence. It must
// then drop or replace the earlier guard, which lacks the last one.
func RequireFence(parameters string) string {
	return strings.Replace(requireFence, "@parameters@", parameters, 1)
}

//go:embed 0011_guard_default.sql
var guardDefault string

// GuardDefault returns the SQL that must run after [RequireFence], with the same placeholders and parameters. It makes
// require_fence the default for a table that is not guarded yet. It is a migration of the store too.
func GuardDefault(parameters string) string {
	return strings.Replace(guardDefault, "@parameters@", parameters, 1)
}
