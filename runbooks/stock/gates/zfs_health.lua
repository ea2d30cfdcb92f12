-- Checks that the host's ZFS pools are online, have no errors, and have free space.
--
-- The script waits while a pool is being resilvered. A host without any pool passes, unless `pools` is set.
-- On a node of a cluster, a pool passes if all its problems are accepted.
--
-- @arg pools    pools that must exist, comma-separated
-- @arg max_used how full a pool may be, in percent; default: 85
local words = require("pxrun.words")

local limit = words.number("max_used", 85)

-- Gives the names of a pool's problems that are not accepted, and a reason if all of them are accepted.
local function acceptance(pool, too_full)
  local read, state = pcall(function() return cluster():snapshot() end) -- a host may be in no cluster
  local name, open, reason, full_named = "zfs:" .. self.name .. ":" .. pool, {}, nil, false
  for _, finding in ipairs(read and state.findings or {}) do
    local rest = finding.problem:sub(1, #name) == name and finding.problem:sub(#name + 1)
    local full = rest and rest:find("^:full") ~= nil
    if rest and (rest == "" or rest:find("^[:+]")) and (too_full or not full) then
      full_named = full_named or full
      if finding.accepted == "" then open[#open + 1] = finding.problem else reason = finding.problem .. " is " .. finding.accepted end
    end
  end
  return open, #open == 0 and too_full == full_named and reason
end

local missing, wrong, waiting, fine = words.set(args.pools), {}, {}, {}
for line in self:run({"zpool", "list", "-Hpo", "name,health,capacity"}, {changes = false}).stdout:gmatch("[^\n]+") do
  local pool, health, used = line:match("^(%S+)\t(%S+)\t(%S+)$") -- a pool that cannot be opened has "-" for what is used
  if not pool then error("zpool printed unexpected output: " .. line, 0) end
  missing[pool] = nil
  local status = self:run({"zpool", "status", "-p", pool}, {changes = false}).stdout
  local problems = {}
  if health ~= "ONLINE" then problems[1] = "is " .. health end
  for device, state in status:gmatch("\n\t +(%S+) +(%u+)") do -- A dead cache device or spare leaves its pool ONLINE.
    if health == "ONLINE" and list.contains({"FAULTED", "UNAVAIL", "REMOVED"}, state) then table.insert(problems, "has the " .. state .. " device " .. device) end
  end
  for device, reads, writes, sums in status:gmatch("\n%s+(%S+)%s+%u+%s+(%d+)%s+(%d+)%s+(%d+)") do
    if reads + writes + sums > 0 then
      problems[#problems + 1] = string.format("has had %d read, %d write and %d checksum errors on %s", reads, writes, sums, device)
    end
  end
  local errors = status:match("\nerrors: ([^\n]*)")
  if not errors or not status:find("READ +WRITE +CKSUM") then error("zpool status of " .. pool .. " is incomplete", 0) end
  if errors ~= "No known data errors" then problems[#problems + 1] = "has damaged data: " .. errors end
  if (tonumber(used) or 0) > limit then problems[#problems + 1] = "is " .. used .. " % full" end
  local resilvering = status:find("resilver[^\n]* in progress") -- after zpool attach, the pool is ONLINE meanwhile
  local open, accepted = {}, nil
  if resilvering or #problems > 0 then open, accepted = acceptance(pool, (tonumber(used) or 0) > limit) end
  if #problems > 0 and #open > 0 then problems[#problems] = problems[#problems] .. " (" .. table.concat(open, ", ") .. ")" end
  if accepted then
    fine[#fine + 1] = accepted
  elseif resilvering and #problems == 0 then
    waiting[#waiting + 1] = pool .. " is being resilvered"
  elseif #problems == 0 then
    fine[#fine + 1] = pool .. " is online and " .. used .. " % full"
  elseif resilvering then
    waiting[#waiting + 1] = pool .. " is being resilvered and " .. table.concat(problems, ", ")
  else
    wrong[#wrong + 1] = pool .. " " .. table.concat(problems, ", ")
  end
end
for pool in pairs(missing) do wrong[#wrong + 1] = "there is no pool " .. pool end
if #wrong > 0 then fail(table.concat(wrong, "; ")) end
if #waiting > 0 then retry(table.concat(waiting, "; "), {after = "30s"}) end
if #fine > 0 then pass(table.concat(fine, "; ")) end
if self:query({"zpool", "list"}) ~= "no pools available" then retry("zpool lists no pool, but does not confirm that there is none") end
pass(self.name .. " has no ZFS pool")
