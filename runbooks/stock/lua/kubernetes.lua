-- Runs `kubectl` for the built-in Kubernetes scripts.
--
-- `kubernetes.run({"get", "pods"})` runs the arguments' `kubectl` on their `host`, and takes the options of `host:run`.
-- `kubernetes.nodes()` returns `ready`, `cordoned` and `taints` for each node, by name.
local words = require("pxrun.words")

local kubernetes = {minutes = words.number("minutes", 10)}
if kubernetes.minutes <= 0 then error("minutes must be above 0", 0) end

local kube = host(args.host or error("host is required: the host of the site that has kubectl", 0))
if not guests then error('the script needs a gate block with guests = tag("…")', 0) end

local names = {}
for pair in (args.names or ""):gmatch("[^%s,][^,]*") do
  local guest, node = pair:match("^(%S-)%s*=%s*(%S+)%s*$")
  if not guest then error("names: write GUEST=NODE, got " .. pair, 0) end
  names[guest] = node
end

-- The kubelet turns its host name into lower case.
function kubernetes.name(guest)
  return names[tostring(guest.id)] or names[guest.name] or guest.name:lower()
end

function kubernetes.run(arguments, options)
  local command = {}
  for word in (args.kubectl or "kubectl"):gmatch("%S+") do table.insert(command, word) end
  for _, word in ipairs(arguments) do table.insert(command, word) end
  return kube:run(command, options or {})
end

function kubernetes.list(...)
  local answer = kubernetes.run({"get", "-o", "json", "--request-timeout=20s", ...}, {changes = false}).stdout
  return words.need(json.decode(answer), "items")
end

-- A stopped node stays "Ready" for about 50 seconds, but its kubelet no longer renews its lease every 10 seconds. The API server dates
-- each renewal in managedFields. Those times are compared with each other, so that no clock of a node matters.
local function silent_nodes()
  local columns = "NODE:.metadata.name,SECONDS:.spec.leaseDurationSeconds,WRITTEN:.metadata.managedFields[*].time"
  local result = kubernetes.run({"get", "leases", "--namespace=kube-node-lease", "--request-timeout=20s", "-o", "custom-columns=" .. columns},
    {changes = false, check = false})
  if result.exit ~= 0 and text.contains(result.stderr, "(Forbidden)") then
    kubernetes.doubt = ", unless one has just stopped: the account of kubectl may not list the leases in the namespace kube-node-lease"
    return {}
  elseif result.exit ~= 0 or not result.stdout:match("^NODE ") then
    error("cannot read the leases of the nodes: " .. text.trim(result.stderr), 0)
  end
  local overdue, newest = {}, 0
  for name, seconds, times in result.stdout:gmatch("\n(%S+) +(%d+) +(%d%S+)") do
    local renewed = 0
    for written in times:gmatch("[^,]+") do renewed = math.max(renewed, time.parse(written)) end
    overdue[name] = renewed + 1.5 * tonumber(seconds) / 4 -- A kubelet renews its lease four times in the lease's duration.
    newest = math.max(newest, renewed)
  end
  local silent = {}
  for name, at in pairs(overdue) do silent[name] = at < newest end
  return silent
end

function kubernetes.nodes()
  local nodes, items = {}, kubernetes.list("nodes")
  local silent = silent_nodes()
  for _, item in ipairs(items) do
    local node = {cordoned = item.spec.unschedulable, taints = ""}
    for _, condition in ipairs(item.status.conditions or {}) do
      node.ready = node.ready or condition.type == "Ready" and condition.status == "True"
    end
    node.ready = node.ready and not silent[item.metadata.name]
    for _, taint in ipairs(item.spec.taints or {}) do
      if taint.effect ~= "PreferNoSchedule" and taint.key ~= "node.kubernetes.io/unschedulable" then
        node.taints = node.taints .. taint.key .. "=" .. (taint.value or "") .. " "
      end
    end
    nodes[item.metadata.name] = node
  end
  return nodes
end

-- await repeats an action until it raises no error. The API server, or the host with kubectl, may be a guest that is starting.
function kubernetes.await(action, argument)
  local deadline = time.now() + kubernetes.minutes * 60
  while true do
    local ok, result = pcall(action, argument)
    if ok then return result end
    if time.now() > deadline then error(result, 0) end
    time.sleep(3)
  end
end

-- Kubernetes does not record who has cordoned a node. So a file beside kubectl says that this host's drain did.
local function on_record(command, guest, options)
  local file = string.format(".pxrun-cordon-%s-%s-%d", self.cluster, self.name, guest.id)
  return kube:run({"sh", "-c", command .. ' "$HOME/$1"', "sh", file}, options)
end

function kubernetes.has_cordoned(guest)
  local result = on_record("test -e", guest, {changes = false, check = false})
  if result.exit > 1 then error("cannot read the record of the cordons: " .. result.stderr, 0) end
  return result.exit == 0
end

function kubernetes.cordon(guest)
  on_record("touch", guest, {})
  kubernetes.run({"cordon", kubernetes.name(guest)})
end

function kubernetes.uncordon(guest)
  if not kubernetes.has_cordoned(guest) then return end
  local name = kubernetes.name(guest)
  for _, item in ipairs(kubernetes.list("nodes")) do
    if item.metadata.name == name then kubernetes.run({"uncordon", name}) end
  end
  on_record("rm -f", guest, {})
end

return kubernetes
