-- Migrates VMs from the fullest node to the emptiest node, to balance the configured memory.
-- Containers, HA guests, locked guests and guests with the tag "pinned" are not migrated.
--   pxrun run rebalance.lua -- [moves=5]
local guests, ha = cluster():guests({status = "running"}), cluster():ha()
local nodes = list.filter(cluster():api("/nodes"), function(n)
  return n.status == "online" and not list.contains(ha and ha.maintenance or {}, n.node)
end)
local function on(n) return list.group(guests, "node")[n.node] or {} end
local function load(n) return list.sum(on(n), "memory") / n.maxmem end

for _ = 1, tonumber(args.moves or 5) do
  nodes = list.sort(nodes, load)
  local from, to = nodes[#nodes], nodes[1]
  local room = (load(from) - load(to)) * to.maxmem
  local movable = list.filter(on(from), function(g)
    local free = g.kind == "vm" and not g.ha and g.lock == "" and not list.contains(g.tags, "pinned")
    return free and g.memory < 0.9 * room
  end)
  if #movable == 0 then break end
  local best = list.sort(movable, function(g) return math.abs(room / 2 - g.memory) end)[1]
  best:migrate(to.node)
end
