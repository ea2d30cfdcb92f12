-- The site's nodes and databases. The lab has no PostgreSQL: a two-line program replaces it.
local function site(lag)
  local c = lab {site = "..", guests = {{id = 100, node = "pve1", ha = true, disk = "shared:8"}}}
  for _, host in ipairs(hosts({tag = "postgres"})) do
    host:run("useradd --system postgres")
    host:write("/usr/local/bin/psql", "#!/bin/sh\necho " .. lag .. "\n", {mode = "0755"})
  end
  return c
end

local gate = {script = "replicas.lua", args = {lag = "10"}, within = "1m"}

test("replicas with little lag open the gate", function()
  local r = site(3):task("gate", gate, {hosts = {"pve1"}})
  expect.equal(r.exit, 0)
  expect.equal(r.gates[1].saw, "at most 3s behind")
end)

test("a replica that lags keeps the gate closed", function()
  local r = site(40):task("gate", gate, {hosts = {"pve1"}})
  expect.equal(r.exit, 6)
  expect.equal(r.gates[1].saw, "db1 is 40s behind")
end)

test("a replica that is cut off from its primary keeps the gate closed", function()
  expect.equal(site(""):task("gate", gate, {hosts = {"pve1"}}).exit, 6)
end)

test("a replica that does not respond closes the gate", function()
  local c = site(3)
  c:power("db2", false)
  expect.equal(c:task("gate", gate, {hosts = {"pve1"}}).exit, 6)
end)

test("no node is drained while a replica lags", function()
  local c = site(40)
  local r = c:apply("rolling_upgrade", {args = {soak = "1s"}})
  expect.equal(r.exit, 5)
  expect.equal(cluster():guests()[1].node, "pve1")
  expect.matches(c:host("pve1"):run("pveversion").stdout, [[^pve-manager/9\.1\.]])
end)

test("the upgrade continues when the replica has caught up", function()
  local c = site(40)
  -- The replica catches up after the gate has queried it four times.
  c:host("db1"):write("/usr/local/bin/psql", [[#!/bin/sh
echo >>/tmp/asked
[ $(wc -l </tmp/asked) -gt 4 ] && echo 0 || echo 40
]])
  c:host("db2"):write("/usr/local/bin/psql", "#!/bin/sh\necho 0\n")
  expect.equal(c:apply("rolling_upgrade", {args = {soak = "1s"}}).exit, 0)
  expect.equal(c:plan("rolling_upgrade").exit, 0)
end)
