-- A table whose guard requires a fencing token with every write. Fixtures have it from release 0.5 on.
CREATE TABLE required (id integer PRIMARY KEY, scope text, fence bigint, balance integer);
SELECT leadership_fence.guard('required', scope_column => 'scope', fence_column => 'fence', require_fence => true);
INSERT INTO required VALUES (1, 'billing/eu', 8, 0);
