-- Passes when every PostgreSQL replica streams from its primary, and is at most args.lag seconds behind.
-- A replica that has replayed all that its primary has sent has no lag, however old the last transaction is.
-- The answer is empty if the replica does not stream, or if its lag is not known.
local query = [[select case when not pg_is_in_recovery() then 0 else (
  select case when pg_last_wal_replay_lsn() >= latest_end_lsn then 0
    else extract(epoch from now() - pg_last_xact_replay_timestamp())::int end
  from pg_stat_wal_receiver where status = 'streaming') end]]
local most, worst = tonumber(args.lag), 0

for _, host in ipairs(hosts({tag = "postgres"})) do
  local lag = tonumber(host:query({"runuser", "-u", "postgres", "--", "psql", "-AtX", "-c", query}))
  if not lag then retry(host.name .. " is not streaming, or has replayed nothing yet", {after = "30s"}) end
  if lag > most then retry(host.name .. " is " .. lag .. "s behind", {after = "30s"}) end
  worst = math.max(worst, lag)
end

pass("at most " .. worst .. "s behind")
