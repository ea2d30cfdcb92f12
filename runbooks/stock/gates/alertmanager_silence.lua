-- Silences a node's alerts in Alertmanager while pxrun works on the node.
--
-- This script makes changes, so use it as the `before` script of a gate, or in a [`lua`](modules/lua.md) task of a hook:
--
-- ```hcl
-- gate "health" {
--   script = "pxrun:cluster_health"
--
--   before {
--     script = "pxrun:alertmanager_silence"
--     args   = { url = "http://192.0.2.80:9093" }
--     http   = true
--   }
-- }
-- ```
--
-- pxrun removes the silence when the work on the node finishes or fails (see [hooks and undo](../guides/undo.md)). Until then, pxrun
-- renews the silence each time a third of its duration (`minutes`) has passed. A silence that pxrun cannot remove expires, with a warning.
-- To authenticate, give the task the secret `token` (a bearer token) or `authorization` (the whole Authorization header).
--
-- @arg url the address of Alertmanager; required
-- @arg label the label that contains the node's name or address; default: instance
-- @arg pattern a regular expression for the label's whole value; default: the node's name or address (any domain and any port match)
-- @arg minutes how long the silence lasts without a renewal; default: 15
local words = require("pxrun.words")

if not args.url then error("url is required: the address of Alertmanager, such as http://192.0.2.80:9093", 0) end
local api = args.url:gsub("/+$", "") .. "/api/v2/"
local seconds = words.number("minutes", 15) * 60
if not (seconds >= 3) then error("minutes must be at least 0.05, got " .. args.minutes, 0) end

local function quoted(word) return (word:gsub("%.", "\\.")) end

local node = string.format([[(%s(\.[^:]+)?|\[?%s\]?)(:[0-9]+)?]], quoted(self.name), quoted(self.address))
local matcher = {name = args.label or "instance", value = args.pattern or node, isRegex = true}
local comment = "pxrun is working on " .. self.name
if self.cluster ~= "" then comment = comment .. " of the cluster " .. self.cluster end

local options = {headers = {["Content-Type"] = "application/json"}}
for name, scheme in pairs({token = "Bearer ", authorization = ""}) do
  local given, value = pcall(secret, name)
  if given then options.headers.Authorization = scheme .. value end
end

local function accepted(what, answer)
  if answer.status == 200 then return answer end
  error(string.format("Alertmanager did not %s: status %d: %s", what, answer.status, text.trim(answer.body):sub(1, 200)), 0)
end

-- The ID of a silence is known only once it exists, so ours are found by what they say. The second result is the server's time.
local function ours()
  local filter = matcher.name .. '=~"' .. matcher.value:gsub('[\\"]', "\\%0") .. '"'
  filter = filter:gsub("%W", function(c) return string.format("%%%02X", c:byte()) end)
  local answer = accepted("list its silences", http.get(api .. "silences?filter=" .. filter, options))
  local date = answer.headers.Date
  if not answer.body:match("^%s*%[") then error("the server at url is not an Alertmanager: it did not return a list of silences", 0) end
  local found = list.filter(json.decode(answer.body), function(silence)
    return silence.createdBy == "pxrun" and silence.comment == comment and silence.status.state ~= "expired"
  end)
  return found, date and time.parse(date, "Mon, 02 Jan 2006 15:04:05 GMT") or time.now()
end

undo.define("remove the silence in Alertmanager", function()
  for _, silence in ipairs((ours())) do
    accepted("remove the silence", http.delete(api .. "silence/" .. silence.id, options))
  end
end)

local found, now = ours()
local old = found[1] or {}
undo.call("remove the silence in Alertmanager", {}, {always = true, renew = seconds / 3})
local answer = accepted("accept the silence", http.post(api .. "silences", json.encode({
  id = old.id,
  matchers = {matcher},
  startsAt = old.startsAt or time.format(now),
  endsAt = time.format(now + seconds),
  createdBy = "pxrun",
  comment = comment,
}), options))
words.need(json.decode(answer.body), "silenceID")
