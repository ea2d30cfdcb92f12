-- Lists the volumes on the cluster's storages.
--
-- `volumes.list({"backup"})` returns the volumes with those types of content. Each volume has `volid`, `storage`, `content` and
-- `size`. It has `node` if the storage is not shared, and `vmid` and `ctime` if Proxmox VE reports them. The second result
-- lists the storages that could not be read, with the reason. A shared storage is read once, from a node where it is active.
local volumes = {}

local function get(node, path, parameters)
  local c = cluster()
  local ok, data = pcall(c.api, c, "/nodes/" .. node.name .. path, parameters)
  if not ok then return nil, tostring(data) end
  return data, "the response is empty"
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

function volumes.list(kinds)
  local nodes, unread = hosts({cluster = cluster().name}), {}
  local places = parallel(nodes, function(node)
    local list, why = get(node, "/storage", {content = table.concat(kinds, ",")}) -- another storage may hang
    return list or why
  end)
  local chosen, order = {}, {}
  for i, node in ipairs(nodes) do
    if type(places[i]) == "string" then
      unread[#unread + 1] = node.name .. " cannot list its storages: " .. places[i]
    else
      for _, storage in ipairs(places[i]) do
        local key = storage.shared == 1 and storage.storage or node.name .. "/" .. storage.storage
        if storage.enabled == 1 and holds(storage, kinds) then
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
    local list, why = get(place.node, "/storage/" .. place.id .. "/content")
    return list or why
  end)
  local found = {}
  for i, key in ipairs(order) do
    if type(contents[i]) == "string" then
      unread[#unread + 1] = "storage " .. key .. " cannot be read: " .. contents[i]
    else
      for _, volume in ipairs(contents[i]) do
        for _, kind in ipairs(kinds) do
          if volume.content == kind and not unfinished(volume) then
            volume.size = volume.size or volume["approximate-size"]
            volume.storage = chosen[key].id
            if not chosen[key].shared then volume.node = chosen[key].node.name end
            found[#found + 1] = volume
          end
        end
      end
    end
  end
  return found, unread
end

return volumes
