// Command guards installs the SQL guard, and stores high-water marks in PostgreSQL and Redis in each way that the Go API has.
// It is built against the release whose fixtures are written.
//
// usage: guards POSTGRES_URL REDIS_ADDRESS SCOPE=FENCE...
package main

import (
	"context"
	"database/sql"
	"log"
	"os"
	"strconv"
	"strings"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/redis/go-redis/v9"

	"github.com/omnirelay/leadership/adapters/fence/redisfence"
	"github.com/omnirelay/leadership/adapters/fence/sqlfence"
)

func main() {
	ctx := context.Background()
	db, err := sql.Open("pgx", os.Args[1])
	check(err)
	guard, err := redisfence.New(redis.NewClient(&redis.Options{Addr: os.Args[2]}), "app:")
	check(err)
	for _, schema := range []sqlfence.Schema{sqlfence.DefaultSchema, "own_schema", "saved_marks"} {
		migration, err := schema.Migration()
		check(err)
		_, err = db.Exec(migration)
		check(err)
	}
	marks := map[string]uint64{}
	for _, pair := range os.Args[3:] {
		scope, number, _ := strings.Cut(pair, "=")
		token, err := strconv.ParseUint(number, 10, 64)
		check(err)
		marks[scope] = token
		nothing := func(context.Context, *sql.Tx) error { return nil }
		check(sqlfence.Run(ctx, db, nil, scope, token, nothing))
		check(sqlfence.Schema("own_schema").Run(ctx, db, nil, scope, token, nothing))
		check(guard.Admit(ctx, scope, token))
	}
	saved, err := sqlfence.Schema("saved_marks").Marks(db)
	check(err)
	check(saved.Save(ctx, marks))
	check(guard.Marks().Save(ctx, marks))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
