// Package pgsql holds the SQL that sqlfence and pgxfence share.
package pgsql

// IfReadCommitted, appended to a SELECT, makes it evaluate nothing and return no row in a transaction that keeps one
// snapshot. Only the server knows the level: it may be the default of the database, the role or the connection.
const IfReadCommitted = ` WHERE current_setting('transaction_isolation') NOT IN ('repeatable read', 'serializable')`
