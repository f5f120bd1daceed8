-- ARGV: server, version and the new head, which is empty to change cells whatever the head is there;
-- the content that the head must have, a channel to notify, both of which may be empty; the writer's name;
-- how many ranges to drop; these, by their first name and that behind the last; then cells by name and value.
if ARGV[1] ~= identity then return {identity, '0', ''} end
-- Redis checks a command's permission only when the script reaches it, and keeps the writes before it.
for _, command in ipairs({
	{'HSET', HEAD, 'field', ''}, {'HSET', CELLS, 'field', ''}, {'HDEL', CELLS, 'field'},
	{'ZADD', NAMES, '0', 'name'}, {'ZREM', NAMES, 'name'}, {'ZRANGEBYLEX', NAMES, '-', '+'},
}) do
	if not redis.acl_check_cmd(unpack(command)) then
		return redis.error_reply('NOPERM the user may not run ' .. command[1] .. ' on ' .. command[2])
	end
end
local next = '1'
if ARGV[3] ~= '' then
	if ARGV[2] ~= version or ARGV[4] ~= '' and ARGV[4] ~= redis.call('HGET', HEAD, 'value') then return {identity, '0', ''} end
	-- The first write is one that a server without memory refuses: it then changes nothing.
	next = string.format('%.0f', tonumber(version) + 1)
	redis.call('HSET', HEAD, 'version', next, 'value', ARGV[3])
end
local cells = 8 + 2 * tonumber(ARGV[7])
for i = cells, #ARGV, 2 do
	redis.call('HSET', CELLS, ARGV[i], ARGV[i + 1])
	redis.call('ZADD', NAMES, 0, ARGV[i])
end
for i = 8, cells - 1, 2 do
	while true do
		local names = redis.call('ZRANGEBYLEX', NAMES, '[' .. ARGV[i], '(' .. ARGV[i + 1], 'LIMIT', 0, 1000)
		if #names == 0 then break end
		redis.call('HDEL', CELLS, unpack(names))
		redis.call('ZREM', NAMES, unpack(names))
	end
end
if ARGV[5] ~= '' then redis.pcall('PUBLISH', ARGV[5], ARGV[6]) end -- without it the others read a little later
return {identity, next, ''}
