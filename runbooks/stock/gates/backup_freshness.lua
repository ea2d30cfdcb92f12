-- Checks that every guest in the cluster has a recent, usable backup.
--
-- The script searches all storages, including Proxmox Backup Server, and waits for running backups.
-- Templates need no backup. For slow storages, increase the task's `limit`.
--
-- @arg max_hours how old the newest backup may be, in hours; default: 26, which fits a daily job
-- @arg tag       check only the guests that have this tag
-- @arg except    IDs of guests that need no backup, comma-separated
local volumes, words = require("pxrun.volumes"), require("pxrun.words")

local limit = words.number("max_hours", 26)
local except = words.set(args.except)
local newest, unread = volumes.backups()

local function asked(guest)
  if guest.template or except[tostring(guest.id)] then return false end
  return not args.tag or list.contains(guest.tags, args.tag)
end

local old, running, count = {}, false, 0
for _, guest in ipairs(cluster():guests()) do
  if asked(guest) then
    count = count + 1
    local hours = newest[guest.id] and (time.now() - newest[guest.id]) / 3600
    if not hours then
      old[#old + 1] = string.format("%d (%s) has no usable backup", guest.id, guest.name)
    elseif hours > limit then
      old[#old + 1] = string.format("the backup of %d (%s) is %.0f h old", guest.id, guest.name, hours)
    end
    running = running or guest.lock == "backup"
  end
end
if count == 0 then fail("there is no guest to check") end
if #old == 0 then pass(string.format("%d guests have a backup from the last %g h", count, limit)) end
local reading = string.format("%d of %d guests have no backup from the last %g h: %s", #old, count, limit, words.some(old))
if #unread > 0 then reading = reading .. "; " .. table.concat(unread, "; ") end
if running then retry(reading .. "; a backup is running") end
fail(reading)
