package postgres

import (
	"context"
	"fmt"

	"github.com/omnirelay/leadership/core/store"
)

// allTables is the version from which no step creates a table. A later step must not, or must raise this.
const allTables = 6

// checkNeighbours refuses a migration from a version if it would harm other users of the database, or be open to them.
func (s *server) checkNeighbours(ctx context.Context, tx querier, version, release int) error {
	if version >= allTables {
		return nil
	}
	schema, includes := s.options.Schema, "puballtables"
	if release >= 150000 {
		includes += " OR oid IN (SELECT pnpubid FROM pg_publication_namespace WHERE pnnspid = to_regnamespace($1))"
	}
	var publication string
	var open bool
	err := tx.QueryRow(ctx, `SELECT coalesce(min(pubname::text), ''), coalesce(has_schema_privilege('public', to_regnamespace($1), 'CREATE'), false)
		FROM pg_publication WHERE `+includes, fill("@schema@", schema)).Scan(&publication, &open)
	command := "leaderd postgres schema"
	if s.direct() {
		command = "omnirelay store sql"
	}
	command += " --schema " + schema
	if version > 0 {
		command += fmt.Sprint(" --from ", version)
	}
	switch {
	case err != nil:
		return err
	case publication != "":
		return store.Unfitf("the publication %q would include new tables in the schema %s, and a subscriber that lacks them stops replicating: "+
			"use another database, or make the publication name only the application's tables or schemas; "+
			"if all its subscribers accept new tables, create them with the output of `%s`", publication, schema, command)
	case open && version == 0: // our functions run as their owner, and search the schema
		return store.Unfitf("every user may create objects in the schema %s, and could thereby act as its owner: "+
			"use a separate schema, or run `REVOKE CREATE ON SCHEMA %[1]s FROM PUBLIC`", schema)
	}
	return nil
}
