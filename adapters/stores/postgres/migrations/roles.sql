-- The roles of one schema, to be run once by an administrator of the server, in the
-- database of the log. None can log in: grant them to those who do, e.g.
--   CREATE ROLE leaderd LOGIN PASSWORD '...' IN ROLE @name@_runtime;
--   @name@_owner    owns everything: needed to migrate, not to run
--   @name@_runtime  may make the calls of leaderd, and nothing else
--   @name@_reader   may read who leads what, and the audit trail
--   @name@_app      may ask the fence guard, and put it on tables of its own
DO $do$
DECLARE r text;
BEGIN
  FOREACH r IN ARRAY ARRAY['owner', 'runtime', 'reader', 'app'] LOOP
    IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname = '@name@_' || r) THEN
      EXECUTE format('CREATE ROLE %I NOLOGIN', '@name@_' || r);
    END IF;
  END LOOP;
  -- An administrator who is no superuser must be a member of the role to give it the schema.
  -- From PostgreSQL 16, the creator of a role is a member, but may only administer it.
  IF current_setting('server_version_num')::int < 160000 THEN
    IF NOT pg_has_role('@name@_owner', 'MEMBER') THEN
      EXECUTE format('GRANT @name@_owner TO %I', current_user);
    END IF;
  ELSIF NOT (pg_has_role('@name@_owner', 'SET') AND pg_has_role('@name@_owner', 'USAGE')) THEN
    EXECUTE format('GRANT @name@_owner TO %I WITH SET TRUE, INHERIT TRUE', current_user);
  END IF;
END $do$;
CREATE SCHEMA IF NOT EXISTS @schema@ AUTHORIZATION @name@_owner;
GRANT USAGE ON SCHEMA @schema@ TO @name@_runtime, @name@_reader, @name@_app;
