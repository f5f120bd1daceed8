-- Replaces admit(), fenced() and guard(): admit alone is enough for a transaction, and guard takes require_fence.

-- admit is that of 0004_guard. It also lists the transaction's admissions in the setting @name@.admitted, the latest
-- first. The list ends with the transaction, and a rollback to a savepoint takes an entry back together with its locks.
CREATE OR REPLACE FUNCTION @schema@.admit(scope text, fence bigint) RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, @schema@, pg_temp AS $$
DECLARE
  turn        CONSTANT bigint := hashtextextended('@name@/' || scope, 0);
  timeout     CONSTANT interval := coalesce(nullif(current_setting('@settings@.timeout', true), ''), '10s');
  timeout_ms  CONSTANT integer := least(greatest(ceil(extract(epoch FROM timeout) * 1000), 0), 2147483647);
  idle        CONSTANT interval := current_setting('idle_in_transaction_session_timeout');
  entry       CONSTANT text := '<' || scope || '=' || fence || '>';
  seen        bigint;
  required    bigint;
  other       text;
BEGIN
  IF scope IS NULL OR octet_length(scope) > 256 OR scope !~ '^[A-Za-z0-9._-]+(/[A-Za-z0-9._-]+){0,7}$' THEN
    RAISE EXCEPTION USING ERRCODE = 'LD004', MESSAGE = 'no scope or an invalid one: want the id of the writer''s scope, up to 8 names joined by /';
  ELSIF fence IS NULL OR fence <= 0 OR fence >= 9007199254740992 THEN
    RAISE EXCEPTION USING ERRCODE = 'LD004', MESSAGE = format('no fence or an invalid one for "%s": want the writer''s fencing token, 1 or more and below 2^53', scope);
  END IF;

  -- A paused leader must not keep its locks. This needs no privilege, and also frees a successor that waits for one
  -- of the leader's rows and has not reached this function.
  IF timeout_ms > 0 AND (idle = '0' OR idle > timeout) THEN
    PERFORM set_config('idle_in_transaction_session_timeout', timeout_ms::text, true);
  END IF;

  SELECT m.fence INTO seen FROM mark m WHERE m.scope = admit.scope;
  SELECT p.fence INTO required FROM published_fence p WHERE p.scope = admit.scope;
  required := greatest(required, seen, fence);
  IF required = fence THEN
    PERFORM pg_advisory_xact_lock_shared(turn # fence);
    IF seen = fence THEN
      PERFORM pg_advisory_xact_lock_shared(turn);
      IF (SELECT o.last_value FROM overtaken o) = turn # fence THEN
        required := fence + 1;
      END IF;
    ELSE
      -- The registry gives a fence to one scope only. A transaction that sets a fence and no scope must not carry it
      -- into another scope, whose leader it would lock out.
      IF current_setting('@settings@.fence', true) = fence::text AND coalesce(current_setting('@settings@.scope', true), '') = '' THEN
        SELECT k.scope INTO other FROM (SELECT m.scope, m.fence FROM mark m UNION ALL SELECT p.scope, p.fence FROM published_fence p) k
        WHERE k.fence = admit.fence AND k.scope <> admit.scope LIMIT 1;
        IF FOUND THEN
          RAISE EXCEPTION USING ERRCODE = 'LD004', MESSAGE = format('fence %s belongs to "%s", whose leader may not act on "%s"', fence, other, scope);
        END IF;
      END IF;
      IF NOT pg_try_advisory_xact_lock(turn) THEN
        PERFORM take_over(turn, fence, timeout_ms);
        -- This snapshot lacks what the predecessor committed during the wait, so the effect could be applied twice.
        -- The retry loses its place in the queue: refuse the predecessor meanwhile.
        IF current_setting('transaction_isolation') IN ('repeatable read', 'serializable') THEN
          PERFORM setval('@schema@.overtaken', turn # seen);
          RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
            MESSAGE = format('the snapshot of this transaction may lack writes of the previous leader of "%s"', scope),
            HINT = 'retry the transaction';
        END IF;
      END IF;
    END IF;
  END IF;

  WHILE required = fence LOOP
    SELECT m.fence INTO seen FROM mark m WHERE m.scope = admit.scope;
    required := greatest(fence, seen, (SELECT p.fence FROM published_fence p WHERE p.scope = admit.scope));
    EXIT WHEN required > fence;
    IF seen IS NULL THEN
      INSERT INTO mark VALUES (admit.scope, admit.fence) ON CONFLICT DO NOTHING;
    ELSIF seen < fence THEN
      UPDATE mark m SET fence = admit.fence WHERE m.scope = admit.scope AND m.fence < admit.fence;
    ELSE
      PERFORM FROM mark m WHERE m.scope = admit.scope AND m.fence = admit.fence FOR SHARE;
    END IF;
    IF FOUND THEN
      -- A trigger may have taken the fence from a row, which says nothing about the rest of the transaction.
      IF pg_trigger_depth() = 0 THEN
        PERFORM set_config('@name@.admitted', entry || replace(coalesce(current_setting('@name@.admitted', true), ''), entry, ''), true);
      END IF;
      RETURN;
    END IF; -- another transaction was faster: read again
  END LOOP;
  RAISE EXCEPTION USING ERRCODE = 'LD003',
    MESSAGE = format('stale leader of "%s": fence %s, at least %s is required', scope, fence, required),
    HINT = 'the scope has a newer leader: stop acting for it';
END $$;

-- fenced is the trigger function. Its arguments say where to find the scope and the fence: scope=ID, scope_column=NAME,
-- fence_column=NAME. The transaction's fence takes precedence over the column. It comes from the settings
-- @settings@.scope and @settings@.fence, or else from admit. The function runs with the writer's privileges.
CREATE OR REPLACE FUNCTION @schema@.fenced() RETURNS trigger
LANGUAGE plpgsql SET search_path = pg_catalog, @schema@, pg_temp AS $$
DECLARE
  required      CONSTANT boolean := TG_NAME = 'leadership_fence_required';
  admissions    CONSTANT text := coalesce(current_setting('@name@.admitted', true), '');
  latest        CONSTANT text := nullif(substr(split_part(admissions, '=', 1), 2), '');
  caller        text := nullif(current_setting('@settings@.scope', true), '');
  fence         text := nullif(current_setting('@settings@.fence', true), '');
  scope         text := coalesce(caller, latest);
  named         boolean := TG_OP IN ('INSERT', 'UPDATE'); -- a deleted row holds the fence of its last writer
  scope_column  text;
  fence_column  text;
  argument      text;
  before        text;
  admitted      text;
  written       text;
BEGIN
  -- An UPDATE keeps the last writer's fence unless it sets the column. Only a trigger on UPDATE OF can tell, so one
  -- fires just before leadership_fence_required and leaves a note.
  IF TG_NAME = 'leadership_fence_named' THEN
    PERFORM set_config('@name@.named', 'on', true);
    RETURN NEW;
  ELSIF required AND TG_OP = 'UPDATE' THEN
    named := current_setting('@name@.named', true) IS NOT DISTINCT FROM 'on';
    PERFORM set_config('@name@.named', '', true);
  END IF;

  FOR i IN 0 .. TG_NARGS - 1 LOOP
    argument := TG_ARGV[i];
    CASE split_part(argument, '=', 1)
      WHEN 'scope' THEN scope := substr(argument, 7);
      WHEN 'scope_column' THEN scope_column := substr(argument, 14);
      WHEN 'fence_column' THEN fence_column := substr(argument, 14);
      ELSE RAISE EXCEPTION USING ERRCODE = 'LD004', MESSAGE = format('invalid trigger argument "%s": want scope=, scope_column= or fence_column=', argument);
    END CASE;
  END LOOP;
  IF TG_LEVEL = 'ROW' AND scope_column IS NOT NULL THEN
    IF TG_OP IN ('UPDATE', 'DELETE') THEN
      EXECUTE format('SELECT ($1).%I::text', scope_column) INTO scope USING OLD;
      before := scope;
    END IF;
    IF TG_OP IN ('INSERT', 'UPDATE') THEN
      EXECUTE format('SELECT ($1).%I::text', scope_column) INTO scope USING NEW;
    END IF;
    IF TG_OP = 'UPDATE' AND before IS DISTINCT FROM scope THEN
      RAISE EXCEPTION USING ERRCODE = 'LD004', MESSAGE = format('a row of "%s" cannot move to another scope: delete it and insert a new row', TG_TABLE_NAME);
    END IF;
  END IF;
  IF TG_LEVEL = 'STATEMENT' AND scope_column IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'LD004', MESSAGE = format('%s on "%s" would affect the rows of every scope: use DELETE for the rows of one scope', TG_OP, TG_TABLE_NAME);
  END IF;

  -- The fence of one scope means nothing in another.
  admitted := nullif(split_part(split_part(admissions, '<' || scope || '=', 2), '>', 1), '');
  IF required AND fence IS NULL THEN
    caller := coalesce(caller, latest);
  END IF;
  IF caller IS NOT NULL AND caller IS DISTINCT FROM scope THEN
    IF admitted IS NULL THEN
      RAISE EXCEPTION USING ERRCODE = 'LD004', MESSAGE = format('%s on "%s": a leader of "%s" may not act on "%s"', TG_OP, TG_TABLE_NAME, caller, scope);
    END IF;
    fence := admitted;
  END IF;

  IF named AND fence_column IS NOT NULL AND (required OR fence IS NULL) THEN
    EXECUTE format('SELECT ($1).%1$I::text, ($2).%1$I::text', fence_column) INTO written, before USING NEW, OLD;
  END IF;
  -- Without require_fence, a row may raise the fence of an admitted transaction.
  fence := coalesce(fence, CASE WHEN required THEN coalesce(admitted, written) ELSE greatest(admitted::bigint, written::bigint)::text END);
  IF fence IS NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'LD004', MESSAGE = format('%s on "%s" without a fence', TG_OP, TG_TABLE_NAME),
      HINT = CASE WHEN (SELECT strpos(p.prosrc, '.admitted') = 0 FROM pg_proc p WHERE p.oid = 'admit(text, bigint)'::regprocedure)
        THEN 'the SQL of a release before 0.5 has replaced @name@.admit: run the current `omnirelay guard sql` again'
        ELSE 'call @name@.admit(scope, fence) first, in the same transaction and on the same connection' END;
  END IF;
  PERFORM admit(scope, fence::bigint);
  IF required AND written IS DISTINCT FROM before AND written::bigint > fence::bigint THEN
    RAISE EXCEPTION USING ERRCODE = 'LD004',
      MESSAGE = format('%s on "%s": the row has fence %s, but the transaction has fence %s', TG_OP, TG_TABLE_NAME, written, fence),
      HINT = 'write the transaction''s fence into the column, or leave the column alone';
  END IF;
  IF TG_LEVEL = 'STATEMENT' THEN
    RETURN NULL;
  END IF;

  -- A partition that is added later inherits row triggers only. Add its TRUNCATE trigger at the first write that may,
  -- and that need not wait.
  IF (required OR TG_NAME = 'leadership_fenced') AND pg_partition_root(TG_RELID) IS NOT NULL THEN
    IF has_table_privilege(TG_RELID, 'TRIGGER') AND NOT EXISTS (SELECT FROM pg_trigger t WHERE t.tgrelid = TG_RELID AND t.tgname = 'leadership_fenced_truncate') THEN
      BEGIN
        EXECUTE format('LOCK TABLE ONLY %s IN SHARE ROW EXCLUSIVE MODE NOWAIT', TG_RELID::regclass);
        EXECUTE format('CREATE OR REPLACE TRIGGER leadership_fenced_truncate BEFORE TRUNCATE ON %s FOR EACH STATEMENT EXECUTE FUNCTION @schema@.fenced(%s)',
          TG_RELID::regclass, (SELECT string_agg(quote_literal(a), ', ') FROM unnest(TG_ARGV) AS a));
      EXCEPTION WHEN lock_not_available OR insufficient_privilege OR wrong_object_type THEN
        NULL;
      END;
    END IF;
  END IF;
  IF TG_OP = 'DELETE' THEN
    RETURN OLD;
  END IF;
  RETURN NEW;
END $$;

-- guard puts the triggers on a table, and on its partitions and child tables. The table's owner calls it. If
-- require_fence is NULL, a table that requires a fence still does afterwards.
CREATE OR REPLACE FUNCTION @schema@.guard(@parameters@) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, @schema@, pg_temp AS $$
DECLARE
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
    required := coalesce(require_fence,
      EXISTS (SELECT FROM pg_trigger t WHERE t.tgrelid IN (target, part.id) AND t.tgname = 'leadership_fence_required'));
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

DO $do$
DECLARE
  owner  CONSTANT regrole := (SELECT p.proowner FROM pg_proc p WHERE p.oid = '@schema@.admit(text, bigint)'::regprocedure);
  added  regprocedure;
BEGIN
  -- Programs of earlier releases replace fenced and the trigger leadership_fenced when they start. A table that requires
  -- a fence therefore uses a copy of the function, and triggers, under names that those releases do not know.
  EXECUTE regexp_replace(pg_get_functiondef('@schema@.fenced()'::regprocedure), '[.]fenced[(][)]', '.fence_required()');

  -- The role that runs an upgrade need not be the guard's owner.
  FOR added IN SELECT p.oid FROM pg_proc p WHERE p.pronamespace = '@schema@'::regnamespace AND p.proname IN ('guard', 'fence_required') LOOP
    EXECUTE format('ALTER FUNCTION %s OWNER TO %s', added, owner);
  END LOOP;
END $do$;
