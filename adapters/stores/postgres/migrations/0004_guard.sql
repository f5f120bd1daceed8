-- Upgrades the guard of 0003_fence. The guard's own SQL, which package sqlfence installs too, follows this file.

-- Steps that nodes of earlier releases can run on. Those nodes refuse a schema with an unknown row in migration.
CREATE TABLE compatible_migration (LIKE migration INCLUDING ALL);
DO $do$
BEGIN
  EXECUTE format('ALTER TABLE compatible_migration OWNER TO %s', (SELECT relowner::regrole FROM pg_class WHERE oid = 'migration'::regclass));
END $do$;

-- This guard also refuses a fence as soon as the registry has elected a successor.
CREATE VIEW published_fence AS SELECT scope, fence FROM leaders;

