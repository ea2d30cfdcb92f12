-- Reports guests without a recent, usable backup on any storage. Guests with the tag "no-backup" are skipped.
--   pxrun run backups.lua -- [hours=26]
local hours = tonumber(args.hours or 26)
local times, unread = require("pxrun.volumes").backups()

local late = {}
for _, g in ipairs(cluster():guests({template = false})) do
  local newest = times[g.id] or 0
  if time.now() - newest > hours * 3600 and not list.contains(g.tags, "no-backup") then
    table.insert(late, {g.id, g.name, newest > 0 and time.format(newest) or "none"})
  end
end
if #late == 0 then pass("every guest has a backup from the last " .. hours .. " hours") end

local details = table.concat({report.table(late, {"id", "name", "newest"}), unpack(unread)}, "\n")
print(details)
notify("guests without a recent backup: " .. #late, details)
