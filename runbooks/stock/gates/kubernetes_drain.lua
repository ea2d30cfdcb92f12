-- Cordons and drains the Kubernetes nodes on a host, as a gate's `before` script.
--
-- It drains a node only if another is ready, uncordoned, and has no taints or the same ones. It respects disruption budgets,
-- and never deletes a pod without a controller. A file in the home folder of the user of `kubectl` records each cordon.
--
-- @arg host inherited
-- @arg kubectl inherited
-- @arg names inherited
-- @arg minutes inherited
-- @arg delete_emptydir inherited
local kubernetes, words = require("pxrun.kubernetes"), require("pxrun.words")

-- kubectl names only the pod. A budget that blocks it is in the pod's namespace, and allows no disruption.
local function blocking_budgets(errors)
  local found = {}
  for _, budget in ipairs(kubernetes.list("poddisruptionbudgets", "--all-namespaces")) do
    local namespace = budget.metadata.namespace
    if budget.status.disruptionsAllowed == 0 and text.contains(errors, '-n "' .. namespace .. '" (will retry') then
      table.insert(found, namespace .. "/" .. budget.metadata.name)
    end
  end
  return found
end

local leaving = list.group(guests, kubernetes.name)
local no_worker = "without " .. words.some(list.keys(leaving)) .. ", no node could run pods. Uncordon another worker, or migrate one to another host"

local function require_successor(nodes, name)
  local drained, is_starting = nodes[name] or fail("Kubernetes has no node " .. name), false
  for other, node in pairs(nodes) do
    local stays = not leaving[other] and not node.cordoned
    if stays and node.ready and (node.taints == "" or node.taints == drained.taints) then return end
    is_starting = is_starting or stays and not node.ready
  end
  if is_starting then error(no_worker, 0) end -- It is awaited here, because an accepted gate does not wait.
  fail(no_worker)
end

local nodes = kubernetes.await(function()
  local nodes = kubernetes.nodes()
  for name in pairs(leaving) do require_successor(nodes, name) end
  return nodes
end)

-- All are cordoned first, so that no pod moves twice.
for _, guest in ipairs(guests) do
  if not nodes[kubernetes.name(guest)].cordoned then kubernetes.cordon(guest) end
end
for _, name in ipairs(list.keys(leaving)) do
  local command = {"drain", name, "--ignore-daemonsets", "--timeout=" .. kubernetes.minutes .. "m"}
  if words.flag("delete_emptydir") then table.insert(command, "--delete-emptydir-data") end
  local result = kubernetes.run(command, {check = false, timeout = kubernetes.minutes * 60 + 60})
  if result.exit ~= 0 then
    local reason = text.trim(result.stderr):match("[^\n]*$"):gsub("use %-%-delete%-emptydir%-data", 'set delete_emptydir = "true"')
    if text.contains(result.stderr, "disruption budget") then
      local listed, budgets = pcall(blocking_budgets, result.stderr) -- The account may lack that right.
      reason = reason .. ". A disruption budget forbids the eviction: " .. (listed and words.some(budgets) or "see kubectl get pdb --all-namespaces")
    end
    fail(name .. " cannot be drained: " .. reason)
  end
end
