-- The fencing guard for tables that only a leader may change. Running this again changes no high-water mark.

-- The high-water mark of each scope: the highest fence that was admitted. It is never lowered or deleted.
CREATE TABLE IF NOT EXISTS @schema@.mark (
  scope  text   PRIMARY KEY,
  fence  bigint NOT NULL CHECK (fence > 0 AND fence < 9007199254740992)
) WITH (fillfactor = 70);

-- Identifies the last leadership whose successor was told to retry, see admit. A sequence survives the rollback.
CREATE SEQUENCE IF NOT EXISTS @schema@.overtaken MINVALUE -9223372036854775808 START 0;

-- take_over waits for the exclusive lock turn. After timeout_ms it terminates the sessions that hold the scope under a
-- lower fence, if the guard's owner may. Each admitted transaction shows its fence by locking (turn XOR fence).
CREATE OR REPLACE FUNCTION @schema@.take_over(turn bigint, fence bigint, timeout_ms integer) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, @schema@, pg_temp AS $$
DECLARE
  own_timeout  CONSTANT interval := current_setting('lock_timeout');
  own_setting  CONSTANT text := current_setting('lock_timeout');
  stale        integer;
  terminated   boolean := true;
BEGIN
  WHILE terminated AND timeout_ms > 0 AND (own_timeout = '0' OR own_timeout > timeout_ms * interval '1 ms') LOOP
    BEGIN
      PERFORM set_config('lock_timeout', timeout_ms::text, true);
      PERFORM pg_advisory_xact_lock(turn);
      PERFORM set_config('lock_timeout', own_setting, true);
      RETURN;
    EXCEPTION WHEN lock_not_available THEN
      terminated := false;
    END;
    FOR stale IN
      SELECT l.pid FROM pg_locks l, LATERAL (SELECT ((l.classid::bigint << 32) | l.objid::bigint) # turn AS shown) k
      WHERE l.locktype = 'advisory' AND l.objsubid = 1 AND l.pid <> pg_backend_pid()
        AND l.database = (SELECT d.oid FROM pg_database d WHERE d.datname = current_database())
        AND k.shown >= 0 AND k.shown < fence
      GROUP BY l.pid HAVING min(k.shown) = 0 AND max(k.shown) > 0
    LOOP
      BEGIN
        terminated := pg_terminate_backend(stale) OR terminated;
      EXCEPTION WHEN insufficient_privilege THEN
        RAISE WARNING 'session % of a former leader blocks fence % and cannot be terminated: %', stale, fence, SQLERRM
          USING HINT = format('grant pg_signal_backend to %I, and do not write as a superuser', current_user);
      END;
    END LOOP;
  END LOOP;
  PERFORM pg_advisory_xact_lock(turn);
END $$;

-- admit lets the transaction of a scope's leader continue. It raises LD003 for a stale fence, and LD004 for a missing
-- or invalid scope or fence. Until the transaction ends, one with a higher fence waits here, so a stale transaction
-- commits before its successor or fails. Transactions with the same fence do not block each other.
--
-- The row lock decides, at every isolation level. The advisory lock provides a fair queue: new shared row locks
-- overtake a waiting update, so a former leader could otherwise block its successor for ever.
CREATE OR REPLACE FUNCTION @schema@.admit(scope text, fence bigint) RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, @schema@, pg_temp AS $$
DECLARE
  turn        CONSTANT bigint := hashtextextended('@name@/' || scope, 0);
  timeout     CONSTANT interval := coalesce(nullif(current_setting('@settings@.timeout', true), ''), '10s');
  timeout_ms  CONSTANT integer := least(greatest(ceil(extract(epoch FROM timeout) * 1000), 0), 2147483647);
  idle        CONSTANT interval := current_setting('idle_in_transaction_session_timeout');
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
      RETURN;
    END IF; -- another transaction was faster: read again
  END LOOP;
  RAISE EXCEPTION USING ERRCODE = 'LD003',
    MESSAGE = format('stale leader of "%s": fence %s, at least %s is required', scope, fence, required),
    HINT = 'the scope has a newer leader: stop acting for it';
END $$;

-- fenced is the trigger function. Its arguments say where to find the scope and the fence: scope=ID, scope_column=NAME,
-- fence_column=NAME. The rest comes from the transaction's settings @settings@.scope and @settings@.fence, and a fence
-- in the settings takes precedence over the column. It runs with the writer's privileges.
CREATE OR REPLACE FUNCTION @schema@.fenced() RETURNS trigger
LANGUAGE plpgsql SET search_path = pg_catalog, @schema@, pg_temp AS $$
DECLARE
  caller        CONSTANT text := nullif(current_setting('@settings@.scope', true), '');
  fence         text := nullif(current_setting('@settings@.fence', true), '');
  scope         text := caller;
  scope_column  text;
  fence_column  text;
  argument      text;
  before        text;
BEGIN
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
  IF caller IS NOT NULL AND caller IS DISTINCT FROM scope THEN
    RAISE EXCEPTION USING ERRCODE = 'LD004', MESSAGE = format('%s on "%s": a leader of "%s" may not act on "%s"', TG_OP, TG_TABLE_NAME, caller, scope);
  END IF;
  -- The column of a deleted row holds the fence of its last writer, which says nothing about this transaction.
  IF fence IS NULL AND fence_column IS NOT NULL AND TG_OP IN ('INSERT', 'UPDATE') THEN
    EXECUTE format('SELECT ($1).%I::text', fence_column) INTO fence USING NEW;
  END IF;
  IF fence IS NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'LD004', MESSAGE = format('%s on "%s" without a fence', TG_OP, TG_TABLE_NAME),
      HINT = 'SET LOCAL @settings@.scope and @settings@.fence to the writer''s scope and fencing token';
  END IF;
  PERFORM admit(scope, fence::bigint);
  IF TG_LEVEL = 'STATEMENT' THEN
    RETURN NULL;
  END IF;

  -- A partition that is added later inherits row triggers only. Add its TRUNCATE trigger at the first write that may,
  -- and that need not wait.
  IF TG_NAME = 'leadership_fenced' AND pg_partition_root(TG_RELID) IS NOT NULL THEN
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
  SELECT coalesce(string_agg(quote_literal(a), ', '), '') INTO arguments FROM unnest(ARRAY[
    'scope=' || scope, 'scope_column=' || scope_column, 'fence_column=' || fence_column]) AS a WHERE a IS NOT NULL;
  FOR part IN
    WITH RECURSIVE tree (id) AS (SELECT target::oid UNION SELECT i.inhrelid FROM pg_inherits i JOIN tree ON i.inhparent = tree.id)
    SELECT c.oid::regclass AS id, c.relispartition, c.relkind FROM tree JOIN pg_class c ON c.oid = tree.id
  LOOP
    IF part.id = target OR NOT part.relispartition THEN -- partitions inherit it
      EXECUTE format('CREATE OR REPLACE TRIGGER leadership_fenced BEFORE INSERT OR UPDATE OR DELETE ON %s FOR EACH ROW EXECUTE FUNCTION @schema@.fenced(%s)', part.id, arguments);
    END IF;
    IF part.id = target OR part.relkind <> 'f' THEN -- a foreign table cannot have it before PostgreSQL 16
      EXECUTE format('CREATE OR REPLACE TRIGGER leadership_fenced_truncate BEFORE TRUNCATE ON %s FOR EACH STATEMENT EXECUTE FUNCTION @schema@.fenced(%s)', part.id, arguments);
    END IF;
  END LOOP;
END $$;

-- A role that may raise a mark can lock leaders out, so the privilege must be granted by name.
REVOKE ALL ON FUNCTION @schema@.admit, @schema@.take_over FROM PUBLIC;

DO $do$
DECLARE
  owner        CONSTANT regrole := (SELECT p.proowner FROM pg_proc p WHERE p.oid = '@schema@.admit(text, bigint)'::regprocedure);
  own_setting  CONSTANT text := current_setting('lock_timeout');
  part         record;
BEGIN
  -- admit runs as its owner, who need not be the role that runs an upgrade.
  EXECUTE format('ALTER SEQUENCE @schema@.overtaken OWNER TO %1$s; ALTER VIEW @schema@.published_fence OWNER TO %1$s; '
    'ALTER FUNCTION @schema@.take_over OWNER TO %1$s', owner);

  -- Earlier releases left TRUNCATE on partitions unguarded. A busy table must not block the upgrade.
  PERFORM set_config('lock_timeout', '200ms', true);
  FOR part IN
    SELECT t.tgrelid::regclass AS id, regexp_replace(pg_get_triggerdef(t.oid), '^.*? FOR EACH ROW EXECUTE FUNCTION ', '') AS call
    FROM pg_trigger t JOIN pg_class c ON c.oid = t.tgrelid
    WHERE t.tgname = 'leadership_fenced' AND t.tgfoid = '@schema@.fenced()'::regprocedure AND c.relispartition AND c.relkind = 'r'
      AND NOT EXISTS (SELECT FROM pg_trigger u WHERE u.tgrelid = t.tgrelid AND u.tgname = 'leadership_fenced_truncate')
  LOOP
    BEGIN
      EXECUTE format('CREATE TRIGGER leadership_fenced_truncate BEFORE TRUNCATE ON %s FOR EACH STATEMENT EXECUTE FUNCTION %s', part.id, part.call);
    EXCEPTION WHEN lock_not_available OR insufficient_privilege THEN
      RAISE WARNING 'TRUNCATE on partition % is not guarded: %', part.id, SQLERRM
        USING HINT = 'call @name@.guard on the partitioned table again, as its owner';
    END;
  END LOOP;
  PERFORM set_config('lock_timeout', own_setting, true);
END $do$;
