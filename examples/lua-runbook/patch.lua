-- Upgrades one node at a time: first the canaries, then the nodes with the fewest guests. The script waits while a
-- node is too busy. The argument max_load sets the load limit.

local max_load = tonumber(args.max_load or 8)

local function load(node)
  return tonumber(regex.match(node:read("/proc/loadavg"), [[^(\S+)]])[1])
end

-- Record the order in a step. A resumed run then uses the same order, even though guests have migrated.
local order = step("order", function()
  local guests = {}
  for _, guest in ipairs(cluster():guests()) do
    guests[guest.node] = (guests[guest.node] or 0) + 1
  end
  local nodes = {}
  for _, node in ipairs(hosts({cluster = cluster().name})) do
    local canary = #hosts({name = node.name, tag = "canary"}) > 0
    nodes[#nodes + 1] = {name = node.name, rank = canary and -1 or guests[node.name] or 0}
  end
  table.sort(nodes, function(a, b)
    if a.rank ~= b.rank then return a.rank < b.rank end
    return a.name < b.name
  end)
  return nodes
end)

-- Runs on all nodes in parallel. Nothing is installed yet.
task("packages_download")

for _, place in ipairs(order) do
  local node = hosts({name = place.name})[1]
  step("patch " .. node.name, function()
    wait(function() return load(node) < max_load end, {timeout = "1h", every = "1m"})
    task("drain", {hosts = node})
    local upgraded = task("upgrade", {hosts = node})
    if upgraded.reboot_required then
      task("reboot", {hosts = node})
    end
    task("node_healthy", {hosts = node})
    task("release", {hosts = node})
  end)
end
