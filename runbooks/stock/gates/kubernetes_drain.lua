-- Cordons and drains the Kubernetes nodes on a host, as a gate's `before` script.
--
-- The script fails instead of draining the last node that is ready, uncordoned and untainted. It respects disruption budgets,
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

local nodes = kubernetes.await(function()
  local nodes, loses_worker, keeps_worker, expects_worker = kubernetes.nodes(), false, false, false
  for name in pairs(leaving) do
    if not nodes[name] then fail("Kubernetes has no node " .. name) end
    loses_worker = loses_worker or not nodes[name].tainted
  end
  for name, node in pairs(nodes) do
    local stays = not leaving[name] and not node.cordoned
    keeps_worker = keeps_worker or stays and node.ready and not node.tainted
    expects_worker = expects_worker or stays and not node.ready
  end
  if keeps_worker or not loses_worker then return nodes end
  if expects_worker then error(no_worker, 0) end -- An accepted gate does not wait for a worker that is starting.
  fail(no_worker)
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
    local budgets = text.contains(result.stderr, "disruption budget") and blocking_budgets(result.stderr) or {}
    if #budgets > 0 then reason = reason .. ". These disruption budgets allow no eviction: " .. words.some(budgets) end
    fail(name .. " cannot be drained: " .. reason)
  end
end
