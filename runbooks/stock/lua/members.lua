-- Finds the servers of a database, whether they are hosts of the site or guests.
--
-- `members.find("postgresql")` returns the servers as a list. Select them with `args.group` (a host group) or `args.tag` (a guest tag).
-- The default is the gate's guests, or else the host group with the given name, or else all guests with that tag,
-- including stopped guests. Each member has a `name`, and `members.ask` runs a command on the members.
local members = {}

-- inside runs a command in a guest. Without an answer the second result says why.
local function inside(guest, command)
  local node = hosts({name = guest.node})[1]
  if not node then return nil, "its node " .. guest.node .. " is not a host of the site" end
  local argv = guest.kind == "vm" and {"qm", "guest", "exec", tostring(guest.id), "--timeout", "30", "--"} or {"pct", "exec", tostring(guest.id), "--"}
  for _, word in ipairs(command) do argv[#argv + 1] = word end
  local r = node:run(argv, {changes = false, check = false})
  if guest.kind == "ct" then
    if r.exit == 255 and r.stderr:find("not running!", 1, true) or r.stderr:find("Configuration file", 1, true) then return nil, r.stderr end
    return r
  end
  if r.exit ~= 0 then return nil, r.stderr end
  -- qm succeeds whatever became of the command, and tells that in its answer.
  local answer = json.decode(r.stdout)
  if answer.exited ~= 1 and answer.exited ~= true then return nil, "no response within 30 s" end
  return {stdout = answer["out-data"] or "", stderr = answer["err-data"] or "", exit = answer.exitcode or 1}
end

local function of_group(group)
  local found = {}
  for _, host in ipairs(hosts({group = group})) do
    found[#found + 1] = {name = host.name, run = function(command)
      local ok, r = pcall(host.run, host, command, {changes = false, check = false})
      if ok then return r end
      return nil, tostring(r)
    end}
  end
  return found
end

local function of_guests(list)
  local found, known = {}, {}
  for _, guest in ipairs(list) do
    if not guest.template then
      local name = known[guest.name] and guest.name .. " (" .. guest.id .. ")" or guest.name -- Proxmox VE allows the same name again
      known[name] = true
      found[#found + 1] = {name = name, run = function(command) return inside(guest, command) end}
    end
  end
  return found
end

local function of_tag(tag)
  local tagged = {}
  for _, guest in ipairs(cluster():guests()) do
    for _, have in ipairs(guest.tags) do
      if have == tag then tagged[#tagged + 1] = guest end
    end
  end
  return of_guests(tagged)
end

function members.find(name)
  local found, where
  if args.group then
    found, where = of_group(args.group), "no host is in the group " .. args.group
  elseif args.tag then
    found, where = of_tag(args.tag), "no guest has the tag " .. args.tag
  elseif guests then
    found, where = of_guests(guests), "all guests of the gate are templates"
  else
    found, where = of_group(name), "no host is in a group " .. name .. " and no guest has the tag " .. name .. ": select the servers with group or tag in args"
    if #found == 0 then found = of_tag(name) end
  end
  if #found == 0 then fail(where) end
  return found
end

-- ask runs a command on every member at once. The first result has what each printed, by name; the second lists those that
-- gave no answer, with the reason. Exit statuses in `down` mean that the database does not answer, which may pass; any other
-- failure will not, and is an error.
function members.ask(found, command, down)
  local answers, silent = {}, {}
  local results = parallel(found, function(member)
    local r, why = member.run(command)
    return {r = r, why = why}
  end)
  for i, member in ipairs(found) do
    local r, why = results[i].r, results[i].why
    if r and r.exit == 0 then
      answers[member.name] = r.stdout
    elseif r and not down[r.exit] then
      error(member.name .. ": " .. command[1] .. ": exit " .. r.exit .. ": " .. r.stderr, 0)
    else
      why = (why or r.stderr):gsub('{"level"[^\n]*\n', ""):gsub("%s+", " ") -- etcdctl logs each attempt, and then says what failed
      silent[#silent + 1] = member.name .. " does not respond: " .. why
    end
  end
  return answers, silent
end

return members
