-- Checks that the PostgreSQL replicas stream from their primary and have caught up with it.
--
-- The script runs `psql` as `user`, without a password. Exactly one server must be
-- the primary. Every other server must stream from it, and be at most `max_lag` behind. If some replicas are delayed on
-- purpose or fed from an archive, set `replicas` to the number of replicas that stream without a delay.
--
-- @arg group    the host group to query by SSH; default: postgresql, if it exists
-- @arg tag      the tag of the guests to query; default: the gate's guests, or postgresql
-- @arg replicas how many replicas must have caught up; default: all servers but the primary, and at least one
-- @arg max_lag  how many MiB of the log a replica may be behind; default: 16
-- @arg port     the port of the servers; default: the default port of psql
-- @arg user     the system user that psql runs as; default: postgres. Its role needs the right to read statistics, such as pg_monitor
local members, words = require("pxrun.members"), require("pxrun.words")

-- What the server is, of which cluster, how far the log is written or replayed, in bytes from its beginning, and how a replica gets it.
local query = [[select case when pg_is_in_recovery() then 'replica' else 'primary' end,
 (select system_identifier from pg_control_system()),
 case when pg_is_in_recovery() then pg_last_wal_replay_lsn() else pg_current_wal_lsn() end - '0/0'::pg_lsn,
 case when not pg_is_in_recovery() then 'none' when pg_is_wal_replay_paused() then 'paused' else coalesce((select status from pg_stat_wal_receiver), 'none') end]]

-- su, because Alpine has no runuser.
local psql = "cd / && exec psql -XAtw -d 'dbname=postgres connect_timeout=10' " .. (args.port and string.format("-p %d ", words.number("port")) or "") .. '-c "' .. query .. '"'
local command = {"su", "-s", "/bin/sh", "-c", psql, args.user or "postgres"}
local max_lag = words.number("max_lag", 16) * 1024 * 1024

local found = members.find("postgresql")
local answers, waiting = members.ask(found, command, {[2] = true}) -- 2: no connection to the server
local cluster_id, primary, written, replicas = nil, nil, 0, {}
for _, member in ipairs(found) do
  local answer = answers[member.name]
  if answer then
    local role, id, position, state = answer:match("^(%a+)|(%d+)|(%d*)|(%a+)%s*$")
    if not role then error(member.name .. ": psql printed unexpected output: " .. answer, 0) end
    if cluster_id and cluster_id ~= id then fail(member.name .. " belongs to a different cluster than the other servers") end
    cluster_id = id
    if role == "replica" then
      replicas[#replicas + 1] = {name = member.name, replayed = tonumber(position) or 0, state = state}
    elseif primary then
      retry(primary .. " and " .. member.name .. " are both primaries") -- for a moment, a switchover looks like that too
    else
      primary, written = member.name, tonumber(position)
    end
  end
end
if not primary then
  table.insert(waiting, 1, "there is no primary")
  retry(table.concat(waiting, "; "))
end

local caught_up, most = 0, 0
for _, replica in ipairs(replicas) do
  local lag = math.max(0, written - replica.replayed)
  if replica.state == "paused" then
    waiting[#waiting + 1] = replica.name .. " has paused its replay"
  elseif replica.state ~= "streaming" then
    waiting[#waiting + 1] = replica.name .. " is not streaming from " .. primary
  elseif lag > max_lag then
    waiting[#waiting + 1] = string.format("%s is %.0f MiB behind", replica.name, lag / 1024 / 1024)
  else
    caught_up, most = caught_up + 1, math.max(most, lag)
  end
end
local wanted = words.number("replicas") or math.max(1, #found - 1)
if caught_up < wanted then
  table.insert(waiting, 1, string.format("%d of %d replicas of %s have caught up", caught_up, wanted, primary))
  retry(table.concat(waiting, "; "))
end
pass(string.format("%d replicas of %s have caught up; the slowest is %.1f MiB behind", caught_up, primary, most / 1024 / 1024))
