-- Checks that Prometheus has no alerts.
--
-- The task needs `http = true`. The script waits while an alert fires, and until Prometheus responds and has evaluated
-- its rules. Silenced alerts count too.
--
-- `labels` selects the alerts to check, as in `severity=critical|page, team!=web, instance=pve*`. All conditions must
-- match. `|` separates alternatives, `*` matches any text, and a missing label counts as an empty string.
--
-- To authenticate, give the task `secrets = { token = secret.prometheus }` and the argument `token = "token"`.
--
-- @arg url     addresses such as http://10.0.0.9:9090, comma-separated; all must respond
-- @arg labels  conditions on labels, comma-separated; default: every alert counts
-- @arg ignore  names of alerts to ignore, comma-separated; Watchdog, DeadMansSwitch and InfoInhibitor are always ignored
-- @arg pending if true, pending alerts also block the run; recommended, since restarting Prometheus makes alerts pending again; default: false
-- @arg token   the name of the task's secret that is sent in the header Authorization; default: no login
-- @arg scheme  the authentication scheme; with Basic, the secret is USER:PASSWORD in Base64; default: Bearer
local words = require("pxrun.words")

local function trimmed(text) return text:match("^%s*(.-)%s*$") end

-- fits reports whether a value is one of the alternatives of "a|b*".
local function fits(value, alternatives)
  for one in (alternatives .. "|"):gmatch("([^|]*)|") do
    local pattern = trimmed(one):gsub("%p", function(mark) return mark == "*" and ".*" or "%" .. mark end)
    if value:find("^" .. pattern .. "$") then return true end
  end
  return false
end

-- A condition that is misread would match nothing and open the gate, so PromQL's =~ and stray quotes are errors.
local function condition(text)
  local label, sign, values = text:match("^([%a_][%w_]*)%s*(!?=)%s*(.*)$")
  values = values and (values:match('^"(.*)"$') or values)
  if not values or values:find("^[~=]") or values:find("[\"'=]") then
    error("labels: write NAME=VALUE or NAME!=VALUE, with | for alternatives and * for any text; got " .. text, 0)
  end
  return {label = label, values = values, wanted = sign == "="}
end

local ignored = ("Watchdog,DeadMansSwitch,InfoInhibitor," .. (args.ignore or "")):gsub("[%s,]+$", ""):gsub(",", "|")
local conditions = {{label = "alertname", values = ignored, wanted = false}}
for text in (args.labels or ""):gmatch("[^%s,][^,]*") do
  conditions[#conditions + 1] = condition(trimmed(text))
end
local pending = words.flag("pending")

local function counts(alert)
  for _, c in ipairs(conditions) do
    if fits(alert.labels[c.label] or "", c.values) ~= c.wanted then return false end
  end
  if alert.state == "pending" then return pending end
  return alert.state ~= "inactive"
end

-- After a restart, Prometheus lists no alerts of a rule until it has evaluated that rule.
local function unevaluated_rule(api, options)
  local answer = http.get(api .. "rules?type=alert&exclude_alerts=true", options)
  if answer.status == 403 or answer.status == 404 then return end -- A proxy may pass on only the alerts.
  for _, group in ipairs(json.decode(answer.body).data.groups) do
    for _, rule in ipairs(group.rules) do
      if words.need(rule, "health") == "unknown" and not fits(rule.name, ignored) then return rule.name end
    end
  end
end

local function alerts_of(url)
  local server = url:match("^https?://([^/]+)") or error("url must start with http:// or https://", 0)
  server = server:gsub("^.*@", "")
  local headers = {}
  if args.token then headers.Authorization = (args.scheme or "Bearer") .. " " .. secret(args.token) end
  local api = url:gsub("/+$", "") .. "/api/v1/"
  -- The rules come first, so that the alerts are newer than their evaluation.
  local listed, rule = pcall(unevaluated_rule, api, {headers = headers})
  if listed and rule then retry(server .. " has not evaluated the rule " .. rule .. " yet") end
  local answered, answer = pcall(http.get, api .. "alerts", {headers = headers})
  if not answered then
    if tostring(answer):find("http = true", 1, true) then error(answer, 0) end
    retry(server .. " cannot be read: " .. tostring(answer):gsub("^.-http%.get: ", ""))
  end
  local status = server .. " responded with status " .. answer.status
  if answer.status >= 500 or answer.status == 429 then retry(status) end
  if answer.status == 401 or answer.status == 403 then fail(status .. ": check token and scheme") end
  if answer.status ~= 200 then fail(status .. ": check url") end
  local read, alerts = pcall(function()
    local body = json.decode(answer.body)
    return body.status == "success" and body.data.alerts
  end)
  if not read or type(alerts) ~= "table" then fail(server .. " did not return a list of alerts: check url") end
  if not listed then retry(server .. " did not list its rules") end
  return alerts
end

local function describe(alert)
  local text = alert.labels.alertname or "an alert without a name"
  if alert.labels.instance then text = text .. " on " .. alert.labels.instance end
  if alert.state == "pending" then text = text .. " (pending)" end
  return text
end

if not (args.url or ""):find("[^%s,]") then error("url is required: the address of Prometheus", 0) end
local found, seen, others = {}, {}, 0
for url in args.url:gmatch("[^%s,]+") do
  for _, alert in pairs(alerts_of(url)) do
    local text = describe(alert)
    if not counts(alert) then
      others = others + 1
    elseif not seen[text] then
      seen[text] = true
      found[#found + 1] = text
    end
  end
end
table.sort(found)
if #found > 0 then retry("Prometheus has alerts: " .. words.some(found)) end
if others > 0 then pass("Prometheus has no relevant alerts (" .. others .. " ignored; pending alerts count only with the argument pending)") end
pass("Prometheus has no alerts")
