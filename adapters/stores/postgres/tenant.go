package postgres

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/omnirelay/leadership/core/store"
)

// A URL's tenant is the schema that it selects for the application. It never selects the registry: earlier releases
// ignore it, and would elect second leaders in the default schema. Instead, a new registry in the default schema notes
// its tenant in a comment, and refuses the others.
const (
	defaultTenant = "public"
	tenantComment = "created for the application schema "
)

var (
	tenantParameters = []string{"schema", "currentSchema", "schema_search_path", "schema_order", "variables[search_path]", "search_path"}
	pathInOptions    = regexp.MustCompile(`(?i)(?:-c\s*|--)search[_-]path=((?:\\.|\S)*)`)
)

// tenantOf returns the tenant that a connection's parameters select, or "" if they select none.
func tenantOf(parameters map[string]string) string {
	var path string
	for _, m := range pathInOptions.FindAllStringSubmatch(parameters["options"], -1) {
		path = m[1]
	}
	for _, name := range tenantParameters {
		path = cmp.Or(parameters[name], path)
	}
	if path == "" {
		return ""
	}
	schemas := strings.FieldsFunc(path, func(r rune) bool { return strings.ContainsRune(`, "'\`, r) })
	schemas = slices.DeleteFunc(schemas, func(s string) bool { return s == "$user" || s == defaultTenant || strings.HasPrefix(s, "pg_") })
	return cmp.Or(strings.Join(schemas, ","), defaultTenant)
}

// noteTenant is part of the transaction that creates a registry.
func (s *server) noteTenant(ctx context.Context, tx pgx.Tx) error {
	if s.tenant == "" {
		return nil
	}
	var comment string
	err := tx.QueryRow(ctx, "SELECT format('COMMENT ON TABLE %I.head IS %L', $1::text, $2::text)", s.options.Schema, tenantComment+s.tenant).Scan(&comment)
	if err == nil {
		_, err = tx.Exec(ctx, comment)
	}
	return err
}

// checkTenant refuses the registry of another tenant. It only warns about one that has noted none, which may have been
// in use with this URL for long.
func (s *server) checkTenant(ctx context.Context, conn querier) error {
	if s.tenant == "" {
		return nil
	}
	var comment string
	err := conn.QueryRow(ctx, "SELECT coalesce(obj_description(to_regclass($1), 'pg_class'), '')", s.options.Schema+".head").Scan(&comment)
	if err != nil {
		return err
	}
	remedy := fmt.Sprintf("add %s=%s to the URL to share that registry, or %[1]s=NAME for a separate one, which starts empty", schemaParameter, DefaultSchema)
	if s.lend != nil {
		remedy = fmt.Sprintf("pass the schema %q to share that registry, or another one for a separate registry, which starts empty", DefaultSchema)
	}
	switch owner, noted := strings.CutPrefix(comment, tenantComment); {
	case noted && owner != s.tenant:
		return store.Unfitf("the connection selects the schema %q, but this database's registry was created for %q, "+
			"whose jobs would count as yours: %s", s.tenant, owner, remedy)
	case !noted && s.tenant != defaultTenant:
		s.options.Logger.Warn(fmt.Sprintf("the connection selects the schema %q, but all schemas of this database share one registry, "+
			"so a job that has run for one is skipped for the others: %s", s.tenant, remedy))
	}
	return nil
}
