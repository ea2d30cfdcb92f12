-- Snapshots all guests that have a given tag, and keeps only the newest snapshots that this script created.
--   pxrun run snapshots.lua -- tag=prod [keep=3]
local tag = args.tag or fail("choose the guests with tag=NAME")
local keep = tonumber(args.keep or 3)
if not keep or keep < 1 then fail("keep must be at least 1") end
local guests = cluster():guests({tag = tag, template = false})
if #guests == 0 then fail("no guest has the tag " .. tag) end

-- The result of a step is recorded, so a resumed run uses the same snapshot name.
local name = step("name", function() return "update-" .. time.format(time.now(), "20060102-150405") end)
for _, g in ipairs(guests) do
  g:snapshot(name, {description = "before an update"})
  local ours = list.filter(g:snapshots(), function(s) return s.name:match("^update%-%d+%-%d+$") end)
  for i = 1, #ours - keep do
    g:delete_snapshot(ours[i].name)
  end
end
