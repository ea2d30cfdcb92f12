-- Upgrades the packages in Debian and Ubuntu guests, one at a time: snapshot, upgrade, health check, and a rollback
-- on failure. The script stops after the first failure, and sends one summary. VMs need the guest agent.
-- Without a tag, it upgrades all containers and no VMs. With --check, the package lists are not refreshed.
--   pxrun run container-updates.lua -- [tag=prod] [check='curl -fs localhost']
local SNAPSHOT = "before-patching"
local PROBE = {changes = false, check = false}
local RECORDED = {check = false} -- counts as a change, so a resumed run does not check again after the rollback

-- If pxrun is killed, its command keeps running in the guest. The lock makes the resumed run wait for that command.
local function run(g, command)
  local r = g:run({"flock", "/run/patching.lock", "env", "DEBIAN_FRONTEND=noninteractive", "sh", "-c", command},
    {timeout = "1h", check = false})
  if r.exit ~= 0 then return ("exit %d: %s"):format(r.exit, r.stderr:match("E: [^\n]*") or r.stderr:sub(-200)) end
end

local function refresh(g)
  local failure = run(g, "apt-get update -o APT::Update::Error-Mode=any")
  if failure then error(failure, 0) end
end

local function passes_check(g) return not args.check or g:run(args.check, PROBE).exit == 0 end

-- Scores the systemd units: 2 if failed, 1 if systemd has to restart the unit. A restart loop may never show as failed.
local function failed_units(g)
  local units = {}
  local listed = g:run("systemctl show '*' -p Id,SubState,NRestarts", RECORDED).stdout
  for unit in (listed .. "\n\n"):gmatch("(%S.-)\n\n") do
    local restarts = unit:find("=auto%-restart") or unit:find("NRestarts=[1-9]")
    units[unit:match("Id=(%S+)") or "?"] = unit:find("SubState=failed") and 2 or restarts and 1
  end
  return units
end

-- Returns the reason to skip a guest, or nil.
local function obstacle(g)
  if not g.host then return "its node is not selected" end
  if g.status ~= "running" then return "not running" end
  if not g:can_snapshot() then return "does not support snapshots" end
  local answers, apt = pcall(g.run, g, "command -v apt-get", PROBE)
  if not answers then return "no response from the guest or its agent" end
  if apt.exit ~= 0 then return "no apt" end
  if g.lock ~= "" then return "locked (" .. g.lock .. ")" end
  for _, s in ipairs(g:snapshots()) do
    if s.name == SNAPSHOT then return "an earlier run left the snapshot " .. SNAPSHOT end
  end
  if not passes_check(g) then return "unhealthy before the upgrade" end
end

local function count_updates(g)
  refresh(g)
  -- An interrupted installation leaves packages that apt no longer counts as updates.
  local unfinished = regex.all(g:query({"dpkg-query", "-W", "-f", "${Status}\n"}), "half-|unpacked|triggers-")
  return #unfinished + #regex.all(g:query("apt-get -s --with-new-pkgs upgrade"), "(?m)^Inst ")
end

-- Returns the reason to roll back, or nil. A lost connection raises an error instead, because the guest may be healthy.
local function upgrade(g, failed_before)
  local failure = run(g, "dpkg --force-confold --configure -a && " ..
    "apt-get -y -o Dpkg::Options::=--force-confold --with-new-pkgs upgrade")
  if failure then return failure end
  time.sleep("15s") -- a broken service may run for some seconds
  local passed = pcall(wait, function() return passes_check(g) end)
  if not passed and g:run(args.check, RECORDED).exit ~= 0 then return "the health check failed" end
  for name, rating in pairs(failed_units(g)) do
    if rating > (failed_before[name] or 0) then return name .. " failed" end
  end
end

local function patch(g)
  local reason = step("inspect " .. g.id, function() return obstacle(g) end)
  if reason then return "skipped: " .. reason end
  local updates = step("refresh " .. g.id, function() return count_updates(g) end)
  if updates == 0 then return "up to date" end
  local ok, err = pcall(step, "upgrade " .. g.id, function()
    refresh(g) -- again, so that a resume after a rollback finds corrected packages
    local failed_before = failed_units(g)
    g:snapshot(SNAPSHOT)
    local failure = upgrade(g, failed_before)
    if not failure then return end
    g:rollback(SNAPSHOT, {start = true})
    error("rolled back: " .. failure, 0) -- so that a resume tries this guest again
  end)
  if ok or err:find("^rolled back") then g:delete_snapshot(SNAPSHOT) end
  if not ok then error(err, 0) end
  return "updated: " .. updates
end

local rows, failure = {}, nil
for _, g in ipairs(cluster():guests(args.tag and {tag = args.tag} or {kind = "ct"})) do
  local ok, result = true, "not attempted"
  if not failure then ok, result = pcall(patch, g) end
  if not ok then failure = ("guest %d: %s"):format(g.id, result) end
  table.insert(rows, {g.id, g.name, result})
end

local summary = report.table(rows, {"id", "name", "result"})
local subject = failure and "Guest patching stopped" or "Guest patching finished"
print(summary)
step(subject, function() notify(subject, summary) end)
if failure then fail(failure) end
