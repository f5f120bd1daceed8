-- Tables under each form of the SQL guard. A program may run this at every start.
CREATE TABLE IF NOT EXISTS by_columns (id integer PRIMARY KEY, scope text, fence bigint, balance integer);
CREATE TABLE IF NOT EXISTS by_position (id integer PRIMARY KEY, scope text, fence bigint, balance integer);
CREATE TABLE IF NOT EXISTS one_scope (id integer PRIMARY KEY, balance integer);
CREATE TABLE IF NOT EXISTS any_scope (id integer PRIMARY KEY, balance integer);

SELECT leadership_fence.guard('by_columns', scope_column => 'scope', fence_column => 'fence');
SELECT leadership_fence.guard('by_position', NULL, 'scope', 'fence');
SELECT leadership_fence.guard('one_scope', scope => 'billing/eu');
SELECT leadership_fence.guard('any_scope');
