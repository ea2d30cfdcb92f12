-- Checks that every disk on the storages belongs to a guest.
--
-- A disk is orphaned if no guest's configuration refers to it, not even in a snapshot or as an unused disk. A disk on a node's
-- local storage is also orphaned if its guest is on another node and is not replicated. Aborted migrations, moves and
-- removals leave such disks behind. Verify that a disk is unused before you delete it with `pvesm free`, because another cluster may use the
-- same storage. For slow storages, increase the task's `limit`.
--
-- @arg except storages to ignore, comma-separated
-- @arg allow  how many orphaned disks are tolerated; default: 0
local volumes, words = require("pxrun.volumes"), require("pxrun.words")

local nodes = hosts({cluster = cluster().name})
local disks, unread = volumes.list({"images", "rootdir"}, words.set(args.except))
if #unread > 0 then retry(table.concat(unread, "; ")) end

-- Every node has the configs of all. Without quorum they may be old, and what was made since would look orphaned.
if not cluster():votes().quorate then retry("the cluster has no quorum") end
local reader = self.cluster == cluster().name and self or nodes[1]
local storages, replication = reader:read("/etc/pve/storage.cfg") or "", reader:read("/etc/pve/replication.cfg") or ""
-- Of the configs only the words that look like a volume, storage:name, so that thousands of guests are no matter.
local named = reader:run([=[for dir in /etc/pve/nodes/*; do
  text=$(for f in "$dir"/qemu-server/*.conf "$dir"/lxc/*.conf; do [ ! -e "$f" ] || cat "$f" || exit 1; done) || exit 44
  echo "@${dir##*/}"
  echo "$text" | grep -oE '[[:alnum:]_.-]+:[^[:space:],]+'
done
exit 0]=], {changes = false, check = false})
if named.exit ~= 0 then retry("the guests' configs cannot be read, possibly because a guest is migrating: " .. named.stderr) end

-- Two storages may show the same disks: what they lie on is what counts.
local lies_on, id = {}, nil
for line in storages:gmatch("[^\n]+") do
  local kind, name = line:match("^(%w+):%s*(%S+)")
  if kind then
    id, lies_on[name] = name, kind
  elseif id then
    local key, value = line:match("^%s+(%S+)%s+(.-)%s*$")
    if key == "pool" or key == "vgname" or key == "thinpool" or key == "path" or key == "server" or key == "export" or key == "share" or key == "namespace" or key == "monhost" then
      lies_on[id] = lies_on[id] .. " " .. key .. "=" .. value
    end
  end
end
-- The name of a linked clone's disk begins with that of its base in some places and not in others, so only its end counts.
local function place(volid)
  local storage, name = volid:match("^([^:]+):.-([^/]+)$")
  return storage and (lies_on[storage] or storage) .. " " .. name or "no volume"
end

-- A disk on a node's own storage is used by guests of that node, and by replication from another.
local used, node = {}, nil
for word in named.stdout:gmatch("[^\n]+") do
  if word:sub(1, 1) == "@" then
    node = word:sub(2)
  else
    used[place(word)], used[place(word) .. " on " .. node] = true, true
  end
end
local replicas, job = {}, nil
for line in replication:gmatch("[^\n]+") do
  job = line:match("^local:%s*(%d+)%-") or job
  local target = line:match("^%s+target%s+(%S+)")
  if target then replicas[job .. " on " .. target] = true end
end

local orphans, bytes, seen = {}, 0, {}
for _, disk in ipairs(disks) do
  local where, at = place(disk.volid), disk.node and " on " .. disk.node or ""
  if not used[where .. at] and not replicas[tostring(disk.vmid) .. at] and not seen[where .. at] then
    seen[where .. at], bytes = true, bytes + (disk.size or 0)
    orphans[#orphans + 1] = disk.volid .. at
  end
end
local reading = string.format("%d of %d disks belong to no guest", #orphans, #disks)
if #orphans > 0 then reading = string.format("%s, %.1f GiB: %s", reading, bytes / 1024 ^ 3, words.some(orphans)) end
if #orphans > words.number("allow", 0) then
  -- A disk that is being copied, moved or made is named once that is done.
  for _, guest in ipairs(cluster():guests()) do
    if guest.lock ~= "" then retry(reading .. "; guest " .. guest.id .. " is locked (" .. guest.lock .. ")") end
  end
  fail(reading)
end
pass(reading)
