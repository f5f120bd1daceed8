package postgres

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/storage/storeurl"
)

const (
	defaultTenant = "public"
	tenantComment = "created for the application schema "
)

// tenant is the schema that a connection selects for the application. It never selects the registry, because existing
// URLs with a search path would then find an empty one. Instead, a new registry in the default schema notes its tenant in
// a comment, and refuses the others.
type tenant struct {
	name        string // empty: the connection selects none, which counts as defaultTenant
	afterPublic bool   // defaultTenant, which name leaves out, comes first
}

var (
	// tenantParameters are those of Prisma, JDBC and Rails.
	tenantParameters = []string{"schema", "currentSchema", "schema_search_path", "schema_order", "variables[search_path]"}
	pathInOptions    = regexp.MustCompile(`(?i)(?:-c\s*|--)search[_-]path=((?:\\.|\S)*)`)
)

// isSearchPath ignores case, as the server does.
func isSearchPath(parameter string) bool { return strings.EqualFold(parameter, "search_path") }

// tenantOf returns the tenant that a connection's parameters select.
func tenantOf(parameters map[string]string) tenant {
	var path, framework string
	for _, m := range pathInOptions.FindAllStringSubmatch(parameters["options"], -1) {
		path = m[1]
	}
	for _, name := range slices.Sorted(maps.Keys(parameters)) {
		if isSearchPath(name) {
			path = cmp.Or(parameters[name], path)
		} else if slices.Contains(tenantParameters, name) {
			framework = cmp.Or(parameters[name], framework)
		}
	}
	if path+framework == "" {
		return tenant{}
	}
	t := tenant{afterPublic: true}
	var schemas []string
	for _, list := range []string{framework, path} {
		names := strings.FieldsFunc(list, func(r rune) bool { return strings.ContainsRune(`, "'\`, r) })
		names = slices.DeleteFunc(names, func(s string) bool { return s == "$user" || strings.HasPrefix(s, "pg_") })
		for _, s := range names {
			t.afterPublic = t.afterPublic && names[0] == defaultTenant
			if s != defaultTenant && !slices.Contains(schemas, s) {
				schemas = append(schemas, s)
			}
		}
	}
	t.name = cmp.Or(strings.Join(schemas, ","), defaultTenant)
	return t
}

// extends reports whether a list of schemas begins like another, and has all its schemas. The first alone does not identify
// a tenant: shared,a and shared,b are two.
func extends(longer, shorter string) bool {
	long, short := strings.Split(longer, ","), strings.Split(shorter, ",")
	return long[0] == short[0] && !slices.ContainsFunc(short, func(s string) bool { return !slices.Contains(long, s) })
}

func (t *tenant) String() string { return cmp.Or(t.name, defaultTenant) }

// noteTenant is part of the transaction that creates a registry.
func (s *server) noteTenant(ctx context.Context, tx pgx.Tx) error {
	if s.tenant == nil {
		return nil
	}
	var comment string
	err := tx.QueryRow(ctx, "SELECT format('COMMENT ON TABLE %I.head IS %L', $1::text, $2::text)", s.options.Schema, tenantComment+s.tenant.String()).Scan(&comment)
	if err == nil {
		_, err = tx.Exec(ctx, comment)
	}
	return err
}

// checkTenant refuses the registry of another tenant. A registry that has noted none was made by release 0.4 or by a
// migration tool, and belongs to defaultTenant.
func (s *server) checkTenant(ctx context.Context, conn querier) error {
	if s.tenant == nil {
		return nil
	}
	var comment string
	err := conn.QueryRow(ctx, "SELECT coalesce(obj_description(to_regclass($1), 'pg_class'), '')", s.options.Schema+".head").Scan(&comment)
	if err != nil {
		return err
	}
	return s.compareTenant(comment)
}

// compareTenant is checkTenant for a caller that has read the comment of the table head.
func (s *server) compareTenant(comment string) error {
	if s.tenant == nil {
		return nil
	}
	owner, noted := strings.CutPrefix(comment, tenantComment)
	if !noted {
		owner = defaultTenant
	}
	remedy := fmt.Sprintf("set %s=%s to share that registry; for a separate one, which starts empty, set another name, or the URL parameter %s=NAME",
		storeurl.RegistryVariable, DefaultSchema, schemaParameter)
	if s.lend != nil {
		remedy = fmt.Sprintf("pass the schema %q to share that registry, or another one for a separate registry, which starts empty", DefaultSchema)
	}
	switch {
	case extends(s.tenant.String(), owner), extends(owner, s.tenant.String()):
	case owner == defaultTenant && s.tenant.afterPublic: // usually public,extensions, but some put the tenant second
		s.options.Logger.Warn(fmt.Sprintf("the connection selects %q after public, and shares the registry of public: %s", s.tenant, remedy))
	default:
		return store.Unfitf("the connection selects the schema %q, but this database's registry was created for %q, "+
			"whose jobs would count as yours: %s", s.tenant, owner, remedy)
	}
	return nil
}
