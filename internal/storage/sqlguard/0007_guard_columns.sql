-- Replaces guard() of 0004_guard, which accepted columns that the trigger cannot read.

-- guard puts the triggers on a table, and on its partitions and child tables. The table's owner calls it.
CREATE OR REPLACE FUNCTION @schema@.guard(target regclass, scope text DEFAULT NULL, scope_column name DEFAULT NULL, fence_column name DEFAULT NULL) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, @schema@, pg_temp AS $$
DECLARE
  wanted     name;
  arguments  text;
  part       record;
BEGIN
  IF scope IS NOT NULL AND scope_column IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'LD004', MESSAGE = 'scope and scope_column are both given: pass one of them, or neither';
  END IF;
  FOREACH wanted IN ARRAY array_remove(ARRAY[scope_column, fence_column], NULL) LOOP
    IF NOT EXISTS (SELECT FROM pg_attribute a WHERE a.attrelid = target AND a.attname = wanted AND a.attnum > 0 AND NOT a.attisdropped) THEN
      RAISE EXCEPTION USING ERRCODE = 'LD004', MESSAGE = format('%s has no column "%s"', target, wanted);
    END IF;
  END LOOP;
  IF EXISTS (SELECT FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid
    WHERE a.attrelid = target AND a.attname = fence_column AND t.typcategory NOT IN ('N', 'S') AND t.typname NOT IN ('json', 'jsonb')) THEN
    RAISE EXCEPTION USING ERRCODE = 'LD004',
      MESSAGE = format('column "%s" of %s cannot hold a fencing token: use a bigint column', fence_column, target);
  END IF;
  SELECT coalesce(string_agg(quote_literal(a), ', '), '') INTO arguments FROM unnest(ARRAY[
    'scope=' || scope, 'scope_column=' || scope_column, 'fence_column=' || fence_column]) AS a WHERE a IS NOT NULL;
  FOR part IN
    WITH RECURSIVE tree (id) AS (SELECT target::oid UNION SELECT i.inhrelid FROM pg_inherits i JOIN tree ON i.inhparent = tree.id)
    SELECT c.oid::regclass AS id, c.relispartition, c.relkind FROM tree JOIN pg_class c ON c.oid = tree.id
  LOOP
    -- The trigger runs before a row's generated columns are computed, so it would read NULL from them.
    SELECT a.attname INTO wanted FROM pg_attribute a
    WHERE a.attrelid = part.id AND a.attname IN (scope_column, fence_column) AND a.attgenerated <> '';
    IF FOUND THEN
      RAISE EXCEPTION USING ERRCODE = 'LD004',
        MESSAGE = format('column "%s" of %s is generated, so the guard cannot read it: use a column that the writer sets', wanted, part.id);
    END IF;
    IF part.id = target OR NOT part.relispartition THEN -- partitions inherit it
      EXECUTE format('CREATE OR REPLACE TRIGGER leadership_fenced BEFORE INSERT OR UPDATE OR DELETE ON %s FOR EACH ROW EXECUTE FUNCTION @schema@.fenced(%s)', part.id, arguments);
    END IF;
    IF part.id = target OR part.relkind <> 'f' THEN -- a foreign table cannot have it before PostgreSQL 16
      EXECUTE format('CREATE OR REPLACE TRIGGER leadership_fenced_truncate BEFORE TRUNCATE ON %s FOR EACH STATEMENT EXECUTE FUNCTION @schema@.fenced(%s)', part.id, arguments);
    END IF;
  END LOOP;
END $$;
