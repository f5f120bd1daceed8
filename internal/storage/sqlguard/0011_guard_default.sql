-- Replaces guard() of 0009_require_fence: a table that is guarded for the first time requires a fence. No table changes.

-- guard puts the triggers on a table, and on its partitions and child tables. The table's owner calls it. If
-- require_fence is NULL, a guarded table keeps its setting and passes it on to new partitions and child tables, and any
-- other table requires a fence.
CREATE OR REPLACE FUNCTION @schema@.guard(@parameters@) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, @schema@, pg_temp AS $$
DECLARE
  unguarded  CONSTANT boolean := NOT EXISTS (
    SELECT FROM pg_trigger t WHERE t.tgrelid = target AND t.tgname IN ('leadership_fenced', 'leadership_fence_required'));
  -- The tables without require_fence are listed first, because partitions get their parent's triggers in the loop.
  lenient    CONSTANT oid[] := ARRAY(
    SELECT t.tgrelid FROM pg_trigger t WHERE unguarded AND t.tgname = 'leadership_fenced'
    EXCEPT SELECT t.tgrelid FROM pg_trigger t WHERE t.tgname = 'leadership_fence_required');
  wanted     name;
  arguments  text;
  part       record;
  required   boolean;
  triggers   name[];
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
    -- A partition cannot differ from its parent, and no default may weaken the one or change the other.
    IF require_fence IS NULL AND part.id = ANY (lenient) THEN
      RAISE EXCEPTION USING ERRCODE = 'LD004',
        MESSAGE = format('%s is guarded without require_fence, and its parent %s is not guarded yet: pass require_fence => true or false for both', part.id, target);
    END IF;
    required := coalesce(require_fence, unguarded
      OR EXISTS (SELECT FROM pg_trigger t WHERE t.tgrelid IN (target, part.id) AND t.tgname = 'leadership_fence_required'));
    -- The trigger cannot tell a default from a value that the writer gave. 0 is harmless, because it is never admitted.
    IF required AND EXISTS (
      SELECT FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid LEFT JOIN pg_attrdef d ON (d.adrelid, d.adnum) = (a.attrelid, a.attnum)
      WHERE a.attrelid = part.id AND a.attname = fence_column
        AND (a.attidentity <> '' OR coalesce(pg_get_expr(d.adbin, d.adrelid), t.typdefault) !~ '^[('']*(0|NULL)[)'']*(::[a-z ]+)?$')
    ) THEN
      RAISE EXCEPTION USING ERRCODE = 'LD004',
        MESSAGE = format('column "%s" of %s has a default, which would pass for the writer''s fence: drop the default, or make it 0', fence_column, part.id);
    END IF;
    IF NOT required AND fence_column IS NOT NULL AND part.id = target THEN
      RAISE WARNING 'a former leader can still update %: an UPDATE that does not set column "%" passes with the row''s fence', target, fence_column
        USING HINT = 'ORMs leave out unchanged columns. Call @name@.admit in every transaction, then call guard with require_fence => true';
    END IF;

    triggers := CASE WHEN NOT required THEN '{leadership_fenced}'::name[] WHEN fence_column IS NULL THEN '{leadership_fence_required}'
      ELSE '{leadership_fence_named, leadership_fence_required}' END;
    FOR wanted IN
      SELECT t.tgname FROM pg_trigger t WHERE t.tgrelid = part.id AND t.tgparentid = 0 AND t.tgname <> ALL (triggers)
        AND t.tgname IN ('leadership_fenced', 'leadership_fence_named', 'leadership_fence_required')
    LOOP
      EXECUTE format('DROP TRIGGER %I ON %s', wanted, part.id);
    END LOOP;
    IF part.id = target OR NOT part.relispartition THEN -- partitions inherit them
      FOREACH wanted IN ARRAY triggers LOOP
        EXECUTE format('CREATE OR REPLACE TRIGGER %I BEFORE %s ON %s FOR EACH ROW EXECUTE FUNCTION @schema@.%I(%s)', wanted,
          CASE wanted WHEN 'leadership_fence_named' THEN 'UPDATE OF ' || quote_ident(fence_column) ELSE 'INSERT OR UPDATE OR DELETE' END,
          part.id, CASE WHEN required THEN 'fence_required' ELSE 'fenced' END, arguments);
      END LOOP;
    END IF;
    IF part.id = target OR part.relkind <> 'f' THEN -- a foreign table cannot have it before PostgreSQL 16
      EXECUTE format('CREATE OR REPLACE TRIGGER leadership_fenced_truncate BEFORE TRUNCATE ON %s FOR EACH STATEMENT EXECUTE FUNCTION @schema@.fenced(%s)', part.id, arguments);
    END IF;
  END LOOP;
END $$;
