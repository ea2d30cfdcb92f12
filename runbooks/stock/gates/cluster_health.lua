-- Checks that the cluster is healthy: quorum, links, HA, Ceph, storages, time and guests.
--
-- The script logs each problem of `pxrun status` with its fix, and waits until it is gone or accepted.
--
-- @arg severity the lowest severity at which a problem blocks the run: critical, warning or info; default: warning
-- @arg ignore   checks to ignore, comma-separated; default: the check `release`, because versions differ during an upgrade
local words = require("pxrun.words")

local rank = {info = 1, warning = 2, critical = 3}
local least, ignore = rank[args.severity or "warning"], words.set(args.ignore or "release")
if not least then error("severity must be critical, warning or info, got " .. args.severity, 0) end

local state, counting = cluster():snapshot(), {}
for _, finding in ipairs(state.findings) do
  local where = finding.node ~= "" and finding.node .. ": " or ""
  local text = string.format("%s%s (%s)", where, finding.saw, finding.problem)
  local note = finding.accepted ~= "" and finding.accepted or finding.remedy
  log(finding.severity .. ": " .. text .. (note ~= "" and ": " .. note or ""))
  if rank[finding.severity] >= least and finding.accepted == "" and not ignore[finding.check] then counting[#counting + 1] = text end
end

local online = 0
for _, node in ipairs(state.nodes) do
  if node.online then online = online + 1 end
end
local summary = string.format("%d of %d nodes are online, with %d of %d votes", online, #state.nodes, state.votes.total, state.votes.expected)
if state.ceph then summary = summary .. ", Ceph is " .. state.ceph.health end
if #counting > 0 then retry(words.some(counting) .. "; " .. summary) end
pass(summary)
