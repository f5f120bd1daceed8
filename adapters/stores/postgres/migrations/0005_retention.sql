-- Applies the audit retention to the table audit.

-- log_trim_audit deletes the oldest rows whose seq is at most to_seq, and returns whether more may remain. It deletes
-- a bounded number, so that a long history does not make one long transaction. Rows from the end of the log's
-- oldest cell on always stay, whatever to_seq is.
CREATE FUNCTION log_trim_audit(to_seq bigint) RETURNS boolean LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, @schema@, pg_temp AS $$
DECLARE oldest_cell bigint := (SELECT ('x' || substr(min(name), 3))::bit(64)::bigint FROM cell WHERE name >= 'a/' AND name < 'a0');
BEGIN
  DELETE FROM audit WHERE seq IN (SELECT seq FROM audit WHERE seq <= to_seq AND seq < oldest_cell ORDER BY seq LIMIT 10000);
  RETURN FOUND;
END $$;
DO $do$
BEGIN
  EXECUTE format('ALTER FUNCTION log_trim_audit OWNER TO %s', (SELECT relowner::regrole FROM pg_class WHERE oid = 'audit'::regclass));
END $do$;
