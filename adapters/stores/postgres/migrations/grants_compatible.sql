-- Runs with grants.sql, for what the steps from 0004_guard on add.
REVOKE ALL ON FUNCTION @schema@.take_over(bigint, bigint, integer), @schema@.log_trim_audit, @schema@.fence_required() FROM PUBLIC;
REVOKE ALL ON @schema@.compatible_migration, @schema@.published_fence, @schema@.commit_slot FROM PUBLIC;
DO $do$
BEGIN
  IF EXISTS (SELECT FROM pg_roles WHERE rolname = '@name@_runtime') THEN
    GRANT SELECT ON @schema@.compatible_migration TO @name@_runtime;
    GRANT EXECUTE ON FUNCTION @schema@.log_trim_audit TO @name@_runtime;
  END IF;
  IF EXISTS (SELECT FROM pg_roles WHERE rolname = '@name@_app') THEN
    GRANT EXECUTE ON FUNCTION @schema@.fence_required TO @name@_app;
  END IF;
END $do$;
