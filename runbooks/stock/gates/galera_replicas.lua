-- Checks that all Galera servers (MariaDB, MySQL, Percona XtraDB) are synced and in the primary component.
--
-- The script reads each server's `wsrep_` status with `mariadb` or `mysql`, as root through the local socket. It waits
-- while a server is a donor, is joining or lags.
--
-- @arg group   the host group to query by SSH; default: galera, if it exists
-- @arg tag     the tag of the guests to query; default: the gate's guests, or galera
-- @arg size    how many servers must be synced; default: all that are found, and at least two
-- @arg options a file on the servers with the client's options, such as a user and its password; default: the client's own files, such as /root/.my.cnf
local members, words = require("pxrun.members"), require("pxrun.words")

-- A guest agent gives no HOME, without which the client does not find root's file.
local client = [[client=$(command -v mariadb || command -v mysql) || { echo "there is neither mariadb nor mysql" >&2; exit 127; }
export HOME="${HOME:-/root}"
exec "$client" "$@" --connect-timeout=10 -NB -e "show global status like 'wsrep_%'"]]
local command = {"sh", "-c", client, "sh"}
if args.options then command[#command + 1] = "--defaults-extra-file=" .. args.options end

local found = members.find("galera")
local wanted = words.number("size") or math.max(2, #found)
local answers, waiting = members.ask(found, command, {[1] = true}) -- 1: the client's status for everything, a server that is away among it
local cluster_id, synced = nil, 0
for _, member in ipairs(found) do
  local answer = answers[member.name]
  if answer then
    local status = {}
    for name, value in answer:gmatch("wsrep_([%w_]+)\t([^\n]*)") do status[name] = value end
    if not status.cluster_status or not status.local_state_comment then error(member.name .. " runs without Galera: it has no wsrep status", 0) end
    if status.cluster_status ~= "Primary" or status.local_state_comment ~= "Synced" or status.ready ~= "ON" then
      waiting[#waiting + 1] = string.format("%s is not synced (%s, %s)", member.name, status.cluster_status, status.local_state_comment)
    elseif tonumber(status.cluster_size) < wanted then
      waiting[#waiting + 1] = member.name .. " sees " .. status.cluster_size .. " servers"
    elseif cluster_id and cluster_id ~= status.cluster_state_uuid then
      fail(member.name .. " belongs to a different cluster than the other servers")
    else
      cluster_id, synced = words.need(status, "cluster_state_uuid"), synced + 1
    end
  end
end
if synced < wanted then
  table.insert(waiting, 1, string.format("%d of %d servers are synced", synced, wanted))
  retry(table.concat(waiting, "; "))
end
pass(synced .. " servers are synced")
