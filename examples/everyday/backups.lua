-- Reports guests without a recent backup on any storage. Guests with the tag "no-backup" are skipped.
--   pxrun run backups.lua -- [hours=26]
local hours = tonumber(args.hours or 26)
local backups, unread = require("pxrun.volumes").list({"backup"})
local by_guest = list.group(backups, function(b) return tostring(b.vmid) end)

local late = {}
for _, g in ipairs(cluster():guests({template = false})) do
  local newest = math.max(0, unpack(list.map(by_guest[tostring(g.id)] or {}, "ctime")))
  if time.now() - newest > hours * 3600 and not list.contains(g.tags, "no-backup") then
    table.insert(late, {g.id, g.name, newest > 0 and time.format(newest) or "none"})
  end
end
if #late == 0 then pass("every guest has a backup from the last " .. hours .. " hours") end

local details = table.concat({report.table(late, {"id", "name", "newest"}), unpack(unread)}, "\n")
print(details)
notify("guests without a recent backup: " .. #late, details)
