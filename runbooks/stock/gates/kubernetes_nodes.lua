-- Checks that each of the gate's guests is a ready node of Kubernetes.
--
-- The script waits while a node is missing, unready or cordoned, and while `kubectl` fails. It ignores the cordons that
-- `kubernetes_drain` has set for the current host. The [recipe](../guides/recipes.md#drain-kubernetes-workers) shows all three scripts.
-- The other two inherit these arguments from the gate.
--
-- The list of nodes must fit in 1 MiB, which holds about 70.
--
-- @arg host            the host of the site that has `kubectl`; required
-- @arg kubectl         the command, such as `k3s kubectl` or `kubectl --kubeconfig FILE`; default: kubectl
-- @arg names           the nodes that are not named like their guests, by name or ID: web1=k8s-1,203=k8s-3
-- @arg minutes         how long a node's drain may take, and how long `before` and `after` wait for the API server; default: 10
-- @arg delete_emptydir if true, a drain also evicts pods with an `emptyDir`, whose data is lost; default: false, and such a pod stops the run
local kubernetes, words = require("pxrun.kubernetes"), require("pxrun.words")

words.flag("delete_emptydir") -- so that the plan reports a wrong value
local read, nodes = pcall(kubernetes.nodes)
if not read then retry("cannot list the nodes: " .. tostring(nodes):gsub("^.-host:run: ", "")) end

local waiting, ready = {}, {}
for _, guest in ipairs(guests) do
  local name = kubernetes.name(guest)
  local node = nodes[name]
  if guest.template then
    log(guest.name .. " is a template")
  elseif guest.status == "stopped" then
    table.insert(waiting, guest.name .. " is stopped: start it, or remove its tag")
  elseif ready[name] then
    fail("two guests have the node " .. name .. ": correct their names, or the argument names")
  elseif not node then
    table.insert(waiting, string.format("Kubernetes has no node %s (if guest %d has another name there, set names)", name, guest.id))
  elseif not node.ready then
    table.insert(waiting, name .. " is not ready")
  elseif node.cordoned and not kubernetes.has_cordoned(guest) then
    table.insert(waiting, name .. " is cordoned")
  else
    ready[name] = true
  end
end
if #waiting > 0 then retry(words.some(waiting)) end
local count = #list.keys(ready)
if count == 0 then fail("all guests of the gate are templates") end
pass(count .. " nodes are ready" .. (kubernetes.doubt or ""))
