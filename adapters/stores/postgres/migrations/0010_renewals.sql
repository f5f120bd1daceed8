-- Replaces log_look() and log_change() of 0001_log, so that a renewal in direct mode writes a quarter of the WAL.
--
-- A renewal is a cell r/SESSION/NUMBER that replaces those with lower numbers. Instead of a new row and a new index entry
-- each time, a session has one row r/SESSION/~, whose value begins with the 16 digits of the number. Callers, also those
-- of earlier releases, still see the cell. The row sorts after the session's numbered cells, and is dropped with them.

-- Each analysis writes as much WAL as a hundred renewals, and would run every minute.
ALTER TABLE cell SET (autovacuum_analyze_threshold = 50000);

CREATE OR REPLACE FUNCTION log_look(
  from_name text, to_name text, max_bytes bigint, most bigint, prove boolean,
  OUT answered_by text, OUT version bigint, OUT head bytea, OUT names text[], OUT vals bytea[]
) LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, @schema@, pg_temp AS $$
BEGIN
  answered_by := server();
  IF prove THEN
    PERFORM durable();
  END IF;
  SELECT h.version, h.value, r.names, r.vals INTO version, head, names, vals
  FROM head h, LATERAL (
    SELECT array_agg(s.name ORDER BY s.name) AS names, array_agg(s.value ORDER BY s.name) AS vals
    FROM (
      SELECT c.name, c.value, sum(octet_length(c.value)) OVER (ORDER BY c.place) AS size, row_number() OVER (ORDER BY c.place) AS n
      FROM (
        SELECT * FROM (
          SELECT name AS place,
            CASE WHEN name LIKE 'r/%/~' THEN left(name, -1) || encode(substr(value, 1, 16), 'escape') ELSE name END AS name,
            CASE WHEN name LIKE 'r/%/~' THEN substr(value, 17) ELSE value END AS value
          FROM cell WHERE name >= from_name AND name < to_name
        ) shown WHERE name >= from_name ORDER BY place LIMIT most
      ) c
    ) s WHERE s.size <= max_bytes OR s.n = 1
  ) r;
  IF version IS NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'LD001', MESSAGE = 'the row of head is gone: restore a backup of this schema, or start with an empty one';
  END IF;
END $$;

CREATE OR REPLACE FUNCTION log_change(
  on_server text, at_version bigint, new_head bytea, names text[], vals bytea[], lows text[], highs text[],
  trail_after bigint, trail text
) RETURNS bigint LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, @schema@, pg_temp AS $$
DECLARE
  renewals     CONSTANT boolean := new_head = '' AND cardinality(names) > 0
    AND NOT EXISTS (SELECT FROM unnest(names) n WHERE n NOT LIKE 'r/________________/________________');
  new_version  bigint := 1;
  renewal      bytea;
BEGIN
  IF server() <> on_server THEN
    RETURN 0;
  END IF;
  IF renewals THEN
    -- This is durable() with slots that cost no WAL. The renewals give the commit something to wait for.
    IF current_setting('synchronous_commit') <> 'remote_apply' THEN
      PERFORM set_config('synchronous_commit', 'on', true);
    END IF;
    PERFORM pg_advisory_xact_lock(hashtextextended('@name@ renewal ' || (hashtext(left(names[1], 18)) & 7), 0));
  ELSE
    PERFORM durable();
  END IF;
  IF new_head <> '' THEN
    UPDATE head h SET value = new_head, version = at_version + 1 WHERE h.version = at_version RETURNING h.version INTO new_version;
    IF NOT FOUND THEN
      RETURN 0;
    END IF;
  END IF;
  FOR i IN 1 .. cardinality(lows) LOOP
    DELETE FROM cell WHERE name >= lows[i] AND name < highs[i];
  END LOOP;
  IF renewals THEN
    FOR i IN 1 .. cardinality(names) LOOP
      renewal := convert_to(right(names[i], 16), 'UTF8') || vals[i];
      UPDATE cell SET value = renewal WHERE name = left(names[i], 19) || '~' AND value < renewal;
      IF NOT FOUND THEN -- the session's first renewal, or a late one, which only locks the row
        INSERT INTO cell AS c VALUES (left(names[i], 19) || '~', renewal)
          ON CONFLICT (name) DO UPDATE SET value = excluded.value WHERE c.value < excluded.value;
      END IF;
    END LOOP;
  ELSE
    INSERT INTO cell AS c SELECT * FROM unnest(names, vals) ON CONFLICT (name) DO UPDATE SET value = excluded.value;
  END IF;
  IF trail <> '' THEN
    INSERT INTO pending (after_seq, records) VALUES (trail_after, trail);
  END IF;
  RETURN new_version;
END $$;
