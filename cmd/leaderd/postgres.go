package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/stores/postgres"
	"github.com/omnirelay/leadership/cmd/internal/commandline"
)

// newPostgresCommand prints the SQL that a database administrator runs where leaderd
// may not: it keeps passwords and privileges of an owner out of leaderd's hands.
func newPostgresCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "postgres", Short: "Print the SQL that prepares a PostgreSQL database for the registry",
	}
	var schema string
	var version int
	cmd.PersistentFlags().StringVar(&schema, "schema", "leadership", "schema of the registry, as in registry.postgres.schema")
	roles := &cobra.Command{
		Use:   "roles",
		Short: "Print the SQL that creates the roles: owner, runtime (for leaderd), reader and application",
		Args:  cobra.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return printSQL(cmd)(postgres.RoleSQL(schema)) },
	}
	tables := &cobra.Command{
		Use:   "schema",
		Short: "Print the SQL for the tables and functions; run it in one transaction with the owner role",
		Args:  cobra.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return printSQL(cmd)(postgres.SchemaSQL(schema, version)) },
	}
	tables.Flags().IntVar(&version, "from", 0, "schema version that is already installed (default: none)")
	cmd.AddCommand(roles, tables)
	return cmd
}

func printSQL(cmd *cobra.Command) func(sql string, err error) error {
	return func(sql string, err error) error {
		if err != nil {
			return &commandline.UsageError{Err: err}
		}
		_, err = fmt.Fprintln(cmd.OutOrStdout(), sql)
		return err
	}
}
