-- What each role may do; run after every migration. A role that does not exist is
-- passed over: roles.sql makes them.
-- The schema may also hold an application's objects, whose privileges must stay.
REVOKE ALL ON FUNCTION @schema@.server(), @schema@.durable(), @schema@.log_look, @schema@.log_change, @schema@.log_publish,
  @schema@.moment(bigint), @schema@.lead_by(bigint, text[]), @schema@.publish(bigint, jsonb), @schema@.admit(text, bigint),
  @schema@.fenced(), @schema@.guard FROM PUBLIC;
REVOKE ALL ON @schema@.migration, @schema@.head, @schema@.cell, @schema@.audit, @schema@.leaders, @schema@.pending, @schema@.mark FROM PUBLIC;
DO $do$
BEGIN
  IF EXISTS (SELECT FROM pg_roles WHERE rolname = '@name@_runtime') THEN
    GRANT USAGE ON SCHEMA @schema@ TO @name@_runtime;
    GRANT SELECT ON @schema@.migration TO @name@_runtime;
    GRANT EXECUTE ON FUNCTION @schema@.log_look, @schema@.log_change, @schema@.log_publish TO @name@_runtime;
  END IF;
  IF EXISTS (SELECT FROM pg_roles WHERE rolname = '@name@_reader') THEN
    GRANT USAGE ON SCHEMA @schema@ TO @name@_reader;
    GRANT SELECT ON @schema@.leaders, @schema@.audit TO @name@_reader;
  END IF;
  IF EXISTS (SELECT FROM pg_roles WHERE rolname = '@name@_app') THEN
    GRANT USAGE ON SCHEMA @schema@ TO @name@_app;
    GRANT EXECUTE ON FUNCTION @schema@.admit, @schema@.fenced, @schema@.guard TO @name@_app;
  END IF;
END $do$;
