CREATE SCHEMA IF NOT EXISTS @schema@;

-- This guard knows only the fences that it has admitted.
CREATE OR REPLACE VIEW @schema@.published_fence AS SELECT NULL::text AS scope, NULL::bigint AS fence WHERE false;

@guard@
-- This is the call without require_fence.
CREATE OR REPLACE FUNCTION @schema@.guard(target regclass, scope text DEFAULT NULL, scope_column name DEFAULT NULL, fence_column name DEFAULT NULL) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, @schema@, pg_temp AS $$
  SELECT guard(target, scope => scope, scope_column => scope_column, fence_column => fence_column, require_fence => NULL)
$$;

-- keep raises marks without an effect. It takes a JSON object of scopes and fences.
CREATE OR REPLACE FUNCTION @schema@.keep(marks json) RETURNS void
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, @schema@, pg_temp AS $$
  INSERT INTO mark AS m SELECT j.key, j.value::bigint FROM json_each_text(marks) AS j ORDER BY j.key
    ON CONFLICT (scope) DO UPDATE SET fence = greatest(m.fence, excluded.fence)
$$;
REVOKE ALL ON FUNCTION @schema@.keep FROM PUBLIC;
