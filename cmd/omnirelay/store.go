package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/adapters/stores/postgres"
	"github.com/omnirelay/leadership/cmd/internal/anystore"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/internal/storage/storeurl"
)

const (
	storeVariable = storeurl.Variable
	storeUsage    = "URL of the PostgreSQL, etcd or Redis that holds a registry in direct mode, instead of a cluster (default $" + storeVariable + ")"
	registryUsage = "in direct mode, the registry's schema in PostgreSQL, or its key prefix in etcd or Redis (default $" + storeurl.RegistryVariable + ")"
)

// chooseStore returns the URL for direct mode, or "" if the command is meant for a cluster. Flags take precedence over
// variables. It never guesses, because the same scope in two registries would have two leaders.
func chooseStore(cmd *cobra.Command) (string, error) {
	f, forCluster := cmd.Flags(), []string{"cluster", "grpc-url", "url", "ca", "cert", "token-file"}
	url, err := f.GetString("store")
	i := slices.IndexFunc(forCluster, f.Changed)
	switch {
	case err != nil: // the command has no such flag
		return "", nil //nolint:nilerr // see above
	case f.Changed("store") && i >= 0:
		return "", fmt.Errorf("--store selects direct mode, and --%s a cluster of nodes; give only one of them", forCluster[i])
	case f.Changed("store") && url == "":
		return "", errors.New("--store is empty; give a URL such as postgres://USER@HOST/DATABASE")
	case f.Changed("registry") && (i >= 0 || url+os.Getenv(storeVariable) == ""):
		return "", errors.New("--registry needs direct mode; give --store or " + storeVariable + ", and no flag for a cluster")
	case url != "" && url == storeurl.Redact(os.Getenv(storeVariable)): // suggested commands leave the password out
		return os.Getenv(storeVariable), nil
	case url != "" || i >= 0:
		return url, nil
	case os.Getenv(storeVariable) != "" && os.Getenv(client.ClusterVariable) != "":
		return "", fmt.Errorf("both %s and %s are set; unset one, or choose with --store or --cluster", storeVariable, client.ClusterVariable)
	}
	return os.Getenv(storeVariable), nil
}

// parseStore applies --registry to the URL that [chooseStore] has returned.
func parseStore(cmd *cobra.Command, url string) (*anystore.Store, error) {
	name, _ := cmd.Flags().GetString("registry") // every command with --store has it
	if strings.TrimSpace(name) == "" && cmd.Flags().Changed("registry") {
		return nil, storeurl.ErrEmptyFlag
	}
	return anystore.ParseNamed(url, name)
}

// openStore makes this process a copy without a member.
func (a *asker) openStore(cmd *cobra.Command, url string) error {
	if cmd.Parent().Name() == "nodes" {
		return errors.New("a registry in direct mode has no nodes; " + a.hint("mesh", "peers", "list") + " lists its processes")
	}
	s, err := parseStore(cmd, url)
	if err != nil {
		return err
	}
	// The default of --timeout is meant for one call, and a killed copy's lease may have to be waited out.
	within := a.timeout
	if !cmd.Flags().Changed("timeout") {
		within = answerTimeout
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), within)
	defer cancel()
	// Other commands create no registry, so that a mistyped URL is noticed.
	o := direct.Options{Member: client.Options{Logger: slog.New(slog.DiscardHandler)}, Existing: cmd.Name() != "declare", Observer: true}
	if cmd.Name() == "page" {
		a.measure(&o)
	}
	a.direct, err = s.Start(ctx, o)
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("%w: %w", errTimedOut, err)
	} else if err != nil {
		return err
	}
	a.Client, a.cluster, a.tls, a.storeName = a.direct.Client, &client.Cluster{}, &tls.Config{MinVersion: tls.VersionTLS13}, s.String()
	if a.direct.Settle(ctx) {
		return nil
	}
	if err = a.explainOverdueLeases(cmd); err != nil {
		_ = a.Close() // it has no session to end
	}
	return err
}

// explainOverdueLeases deals with leases whose end this copy could not record. If the store refuses writes, a command about the
// present fails, as it does on a node. The histories stay readable, and status and the page report the outage.
func (a *asker) explainOverdueLeases(cmd *cobra.Command) error {
	if cmd.Parent().Name() != "jobs" && cmd.Name() != "audit" {
		a.direct.CheckWrites(cmd.Context(), a.timeout)
	}
	switch refusal := a.direct.RefusedWrites(); {
	case refusal == "":
		fmt.Fprintln(cmd.ErrOrStderr(), "omnirelay: some of the processes shown may be dead; a --timeout above their TTL removes them, if the store accepts writes")
	case cmd.Parent() != cmd.Root() && cmd.Name() != "page":
		return fmt.Errorf("%s; the leaders that it lists may have stopped, and %s says what to do", log.WritesRefused(refusal).Text, a.hint("status"))
	}
	return nil
}

func newStoreCommand() *cobra.Command {
	var schema string
	var from int
	var roles bool
	cmd := newLeaf("sql", "Print the SQL migration that creates the registry's schema in PostgreSQL",
		`Prints the SQL that the first copy in direct mode would run, for teams whose schemas are created by a migration
tool. Run it in one transaction. If another user than the application's runs it, add --roles, and grant the role
SCHEMA_runtime to the application's user. This command needs no database. See docs/build/direct.md.`,
		`  omnirelay store sql > migrations/0043_leadership.sql
  omnirelay store sql --roles | psql --single-transaction -v ON_ERROR_STOP=1 -h db -U admin app`,
		func(cmd *cobra.Command, _ []string) error {
			if !cmd.Flags().Changed("schema") {
				schema = cmp.Or(storeurl.RegistryName(""), schema)
			}
			sql, err := postgres.SchemaSQL(schema, from)
			if err == nil && roles {
				var first string
				first, err = postgres.RoleSQL(schema)
				sql = first + sql
			}
			if err == nil { // a migration tool goes on to use its own tables in the same transaction
				_, err = io.WriteString(cmd.OutOrStdout(), sql+"SET LOCAL search_path TO DEFAULT;\n")
			}
			return err
		})
	cmd.Flags().StringVar(&schema, "schema", postgres.DefaultSchema, "schema of the registry; $"+storeurl.RegistryVariable+" replaces the default")
	cmd.Flags().IntVar(&from, "from", 0, "schema version that is already installed (default: none)")
	cmd.Flags().BoolVar(&roles, "roles", false, "first create the schema's roles, which needs an administrator with CREATEROLE")
	return newGroup("store", "Prepare or upgrade a registry in direct mode, which needs no cluster", cmd, upgradeStoreVerb.command())
}
