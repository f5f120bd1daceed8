-- Runs with grants.sql, for the table that 0004_guard adds.
DO $do$
BEGIN
  IF EXISTS (SELECT FROM pg_roles WHERE rolname = '@name@_runtime') THEN
    GRANT SELECT ON @schema@.compatible_migration TO @name@_runtime;
  END IF;
END $do$;
