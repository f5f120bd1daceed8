-- Adds direct mode to server() of 0001_log. Nodes get the same answers as before.

-- Direct mode assumes that every restart, promotion and restore has lost writes. It therefore needs neither fsync nor
-- the WAL functions, which managed services withhold. The OIDs change when a dump is restored into a running server.
CREATE OR REPLACE FUNCTION server() RETURNS text LANGUAGE plpgsql STABLE AS $$
DECLARE direct boolean := current_setting('leadership.direct', true) IS NOT DISTINCT FROM 'on';
BEGIN
  IF pg_is_in_recovery() THEN
    RAISE EXCEPTION USING ERRCODE = 'LD002', MESSAGE = 'the server is a standby, not the primary';
  ELSIF NOT direct AND current_setting('fsync') <> 'on' THEN
    RAISE EXCEPTION USING ERRCODE = 'LD001', MESSAGE = 'fsync is off: a crash loses what was acknowledged; set fsync = on';
  ELSIF NOT direct AND current_setting('full_page_writes') <> 'on' THEN
    RAISE EXCEPTION USING ERRCODE = 'LD001', MESSAGE = 'full_page_writes is off: a crash can tear pages; set full_page_writes = on';
  ELSIF current_setting('transaction_isolation') <> 'read committed' THEN
    RAISE EXCEPTION USING ERRCODE = 'LD001', MESSAGE = format(
      'transactions are %s: set default_transaction_isolation = ''read committed'' for this role', current_setting('transaction_isolation'));
  ELSIF direct THEN
    RETURN format('pg-direct:%s:%s:%s', (extract(epoch FROM pg_postmaster_start_time()) * 1000000)::bigint,
      (SELECT oid FROM pg_database WHERE datname = current_database()), 'head'::regclass::oid);
  END IF;
  RETURN format('pg:%s:%s:%s', (SELECT system_identifier FROM pg_control_system()),
    ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::bigint,
    (extract(epoch FROM pg_postmaster_start_time()) * 1000000)::bigint);
END $$;
