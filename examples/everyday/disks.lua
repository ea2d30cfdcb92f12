-- Lists the disks of all nodes, and reports disks that fail SMART or are almost worn out.
--   pxrun run disks.lua -- [life=20]
local disks = {}
parallel(hosts({cluster = cluster().name}), function(node)
  for _, d in ipairs(cluster():api("/nodes/" .. node .. "/disks/list")) do
    d.node, d.size = node.name, text.size(d.size)
    d.life = tonumber(d.wearout) -- remaining lifetime in percent; "N/A" for hard disks
    table.insert(disks, d)
  end
end)
disks = list.sort(disks, function(d) return d.node .. d.devpath end)
local columns = {"node", "devpath", "model", "serial", "size", "health", "life"}
print(report.table(disks, columns))

local bad = list.filter(disks, function(d)
  local failing = not list.contains({"PASSED", "OK", "UNKNOWN", "SMART Disabled"}, d.health)
  return failing or (d.life or 100) < tonumber(args.life or 20)
end)
if #bad > 0 then notify("disks to replace: " .. #bad, report.table(bad, columns)) end
