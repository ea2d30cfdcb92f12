-- Passes when every PostgreSQL replica is at most args.lag seconds behind.
local query = "select coalesce(extract(epoch from now() - pg_last_xact_replay_timestamp()), 0)::int"
local most, worst = tonumber(args.lag), 0

for _, host in ipairs(hosts({tag = "postgres"})) do
  local answer = host:run({"psql", "-AtX", "-c", query}, {changes = false}).stdout
  local lag = tonumber(answer)
  if not lag then fail(host.name .. " did not report its lag: " .. answer) end
  if lag > most then retry(host.name .. " is " .. lag .. "s behind", {after = "30s"}) end
  worst = math.max(worst, lag)
end

pass("at most " .. worst .. "s behind")
