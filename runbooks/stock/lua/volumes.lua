-- Lists the volumes on the cluster's storages.
--
-- `volumes.list({"backup"})` returns the volumes with those types of content. Each volume has `volid`, `storage`, `content` and
-- `size`. It has `node` if the storage is not shared, and `vmid` and `ctime` if Proxmox VE reports them. The second result
-- lists the storages that could not be read, with the reason. A shared storage is read once, from a node where it is active.
-- A second argument such as `{nas = true}` skips storages.
--
-- `volumes.backups()` returns the time of each guest's newest [usable backup](lua.md#clusterbackups) by ID, and the same second result.
local words = require("pxrun.words")

local volumes = {}

local function api(node, path, parameters)
  return cluster():api("/nodes/" .. node.name .. path, parameters) or error("the response is empty", 0)
end

-- try returns a function's result, or else its error as a string.
local function try(...)
  local ok, result = pcall(...)
  return ok and result or tostring(result)
end

local function holds(storage, kinds)
  for kind in storage.content:gmatch("[^,]+") do
    for _, wanted in ipairs(kinds) do
      if kind == wanted then return true end
    end
  end
  return false
end

-- A Backup Server lists a backup that still runs with the size 1.
local function unfinished(volume)
  return volume.size == 1 and (volume.format or ""):find("^pbs%-")
end

-- each calls visit for every item that read returns about a storage. It returns the storages that could not be read.
local function each(kinds, except, read, visit)
  local nodes, unread = hosts({cluster = cluster().name}), {}
  local places = parallel(nodes, function(node)
    return try(api, node, "/storage", {content = table.concat(kinds, ",")}) -- another storage may hang
  end)
  local chosen, order = {}, {}
  for i, node in ipairs(nodes) do
    if type(places[i]) == "string" then
      unread[#unread + 1] = node.name .. " cannot list its storages: " .. places[i]
    else
      for _, storage in ipairs(places[i]) do
        local key = storage.shared == 1 and storage.storage or node.name .. "/" .. storage.storage
        if words.need(storage, "enabled") == 1 and holds(storage, kinds) and not except[storage.storage] then
          if not chosen[key] then order[#order + 1] = key end
          if not chosen[key] or not chosen[key].active then
            chosen[key] = {node = node, id = storage.storage, active = storage.active == 1, shared = storage.shared == 1}
          end
        end
      end
    end
  end
  local contents = parallel(order, function(key)
    local place = chosen[key]
    if not place.active then return "it is not active" end
    return try(read, place)
  end)
  for i, key in ipairs(order) do
    if type(contents[i]) == "string" then
      unread[#unread + 1] = "storage " .. key .. " cannot be read: " .. contents[i]
    else
      for _, item in ipairs(contents[i]) do visit(item, chosen[key]) end
    end
  end
  return unread
end

function volumes.list(kinds, except)
  local found = {}
  local function read(place) return api(place.node, "/storage/" .. place.id .. "/content") end
  return found, each(kinds, except or {}, read, function(volume, place)
    if list.contains(kinds, words.need(volume, "content")) and not unfinished(volume) then
      volume.size = volume.size or volume["approximate-size"]
      volume.storage = place.id
      if not place.shared then volume.node = place.node.name end
      found[#found + 1] = volume
    end
  end)
end

function volumes.backups()
  local newest = {}
  local function read(place) return cluster():backups(place.node.name, place.id) end
  return newest, each({"backup"}, {}, read, function(backup)
    newest[backup.guest] = math.max(newest[backup.guest] or 0, backup.time)
  end)
end

return volumes
