
-- Follows the guard's own SQL. The new functions take over the privileges of the old ones. The old guard() is dropped,
-- because GRANT statements, also those of earlier releases, name the function without its parameters.
DO $do$
DECLARE
  granted  record;
BEGIN
  FOR granted IN
    SELECT f.successor, a.grantee::regrole, a.is_grantable
    FROM (VALUES ('guard(regclass, text, name, name)', 'guard(regclass, text, name, name, boolean)'), ('fenced()', 'fence_required()')) f (earlier, successor)
      JOIN pg_proc p ON p.oid = f.earlier::regprocedure, aclexplode(p.proacl) a
    WHERE a.grantee <> 0
  LOOP
    EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %s %s', granted.successor, granted.grantee, CASE WHEN granted.is_grantable THEN 'WITH GRANT OPTION' END);
  END LOOP;
END $do$;
DROP FUNCTION guard(regclass, text, name, name);
