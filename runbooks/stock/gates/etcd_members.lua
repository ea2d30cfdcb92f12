-- Checks that all etcd members are healthy, follow one leader and have applied its log.
--
-- The script runs `etcdctl` on every member. With `urls` and the task's `http = true`, the controller asks each
-- member's `/health` endpoint instead, which requires a leader and a current log.
--
-- To authenticate, write `ETCDCTL_USER='reader:password'` into a file, and set `options` to that file's path. If a member does not listen on
-- 127.0.0.1, add its address to the same file, as in `ETCDCTL_ENDPOINTS=https://10.0.0.1:2379`.
--
-- @arg group   the host group to query by SSH; default: etcd, if it exists
-- @arg tag     the tag of the guests to query; default: the gate's guests, or etcd
-- @arg urls    the members' client URLs, comma-separated: http://10.0.0.1:2379,http://10.0.0.2:2379
-- @arg size    how many members must be healthy; default: all that are found
-- @arg max_lag how many log entries a member may be behind; default: 1000
-- @arg certs   a folder on the members with ca.crt, server.crt and server.key, such as /etc/kubernetes/pki/etcd; default: no TLS
-- @arg options a shell file on the members that sets variables for etcdctl
local members, words = require("pxrun.members"), require("pxrun.words")

local function by_http(urls)
  local healthy, waiting, count = 0, {}, 0
  for url in urls:gmatch("[^%s,]+") do
    count = count + 1
    local ok, answer = pcall(http.get, url:gsub("/$", "") .. "/health")
    -- The state is a text in all versions: {"health":"true"}.
    local read, state = pcall(json.decode, ok and answer.body or "")
    if ok and read and type(state) == "table" and tostring(state.health) == "true" then
      healthy = healthy + 1
    elseif ok then
      waiting[#waiting + 1] = url .. " is not healthy: " .. answer.body
    elseif tostring(answer):find("http = true", 1, true) then
      error(answer, 0)
    else
      waiting[#waiting + 1] = url .. " does not respond"
    end
  end
  return healthy, waiting, count
end

-- Before version 3.4 etcdctl needs ETCDCTL_API.
local client = [[set -a; ETCDCTL_API=3; [ -z "$1" ] || . "$1"; shift; exec etcdctl "$@" endpoint status -w json]]

local function by_etcdctl()
  local found = members.find("etcd")
  local command = {"sh", "-c", client, "sh", args.options or ""}
  if args.certs then
    for _, word in ipairs({"--endpoints=https://127.0.0.1:2379", "--cacert=" .. args.certs .. "/ca.crt", "--cert=" .. args.certs .. "/server.crt", "--key=" .. args.certs .. "/server.key"}) do
      command[#command + 1] = word
    end
  end
  local answers, waiting = members.ask(found, command, {[1] = true})
  local states, newest, tellers = {}, 0, {}
  for _, member in ipairs(found) do
    local name, answer = member.name, answers[member.name]
    if answer then
      local list = json.decode(answer)
      local state = type(list) == "table" and list[1] and list[1].Status
      if not state then error(name .. ": etcdctl printed unexpected output: " .. answer, 0) end
      local id = state.header.member_id
      if tellers[id] then error(tellers[id] .. " and " .. name .. " report the same member: ETCDCTL_ENDPOINTS must be set to each member's own address", 0) end
      states[name], tellers[id], newest = state, name, math.max(newest, words.need(state, "raftIndex"))
    end
  end
  local healthy, leader, cluster_id = 0, nil, nil
  for _, member in ipairs(found) do
    local state = states[member.name]
    if state then
      local lag = newest - (state.raftAppliedIndex or state.raftIndex) -- before version 3.4 they do not tell what is applied
      if cluster_id and cluster_id ~= state.header.cluster_id then fail(member.name .. " belongs to a different cluster than the other members") end
      cluster_id = words.need(state.header, "cluster_id")
      if (state.leader or 0) == 0 then
        waiting[#waiting + 1] = member.name .. " has no leader"
      elseif leader and leader ~= state.leader then
        waiting[#waiting + 1] = member.name .. " follows another leader"
      elseif state.errors and #state.errors > 0 then
        waiting[#waiting + 1] = member.name .. " reports: " .. table.concat(state.errors, ", ")
      elseif state.isLearner then
        waiting[#waiting + 1] = member.name .. " is still a learner"
      elseif lag > words.number("max_lag", 1000) then
        waiting[#waiting + 1] = string.format("%s is %d entries behind", member.name, lag)
      else
        healthy = healthy + 1
      end
      leader = leader or (state.leader ~= 0 and state.leader or nil)
    end
  end
  return healthy, waiting, #found
end

local healthy, waiting, count
if args.urls then healthy, waiting, count = by_http(args.urls) else healthy, waiting, count = by_etcdctl() end
local wanted = words.number("size") or count
if wanted == 0 then fail("urls contains no member") end
if healthy < wanted then
  table.insert(waiting, 1, string.format("%d of %d members are healthy", healthy, wanted))
  retry(table.concat(waiting, "; "))
end
pass(string.format("%d of %d members are healthy", healthy, count))
