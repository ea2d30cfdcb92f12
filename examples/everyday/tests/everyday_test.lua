local c

local function site(guests)
  c = lab {site = "..", guests = guests}
end

local function run(name, ...)
  local r = c:run("../" .. name .. ".lua", {...})
  expect.equal(r.exit, 0)
  return r
end

-- Runs a script with and without --check, and verifies that the changes match the plan.
local function as_planned(name, ...)
  local plan = c:pxrun {"run", "../" .. name .. ".lua", "--check", "--", ...}
  expect.equal(plan.exit, 2)
  local r = run(name, ...)
  local function undated(change) return (change:gsub("update%-%d%d%d+%-%d+", "update-NOW")) end
  expect.equal(list.map(r.changes, undated), list.map(plan.changes, undated))
  return r
end

local function all(field) return list.map(cluster():guests(), field) end

test("inventory", function()
  site {{id = 100, node = "pve2", name = "db", memory = 2048, tags = {"a", "b"}}, {id = 200, node = "pve1", type = "lxc"}}
  local r = run("inventory", "csv=guests.csv")
  expect.contains(r.output, "2 guests with 2.5 GiB")
  expect.contains(r.output, "100,db,vm,pve2,running,1,2 GiB,false,a b")
end)

test("snapshots rotate, and unrelated snapshots are kept", function()
  site {{id = 100, node = "pve2", tags = {"prod"}, disk = "shared:8,format=qcow2"}, {id = 101, node = "pve1"}}
  local g = cluster():guest(100)
  for _, name in ipairs {"manual", "update-1-1", "update-1-2"} do g:snapshot(name) end
  as_planned("snapshots", "tag=prod", "keep=2")
  expect.matches(table.concat(list.map(g:snapshots(), "name"), " "), [[^manual update-1-2 update-\d{8}-\d{6}$]])
  expect.equal(cluster():guest(101):snapshots(), {})
end)

test("rebalance", function()
  site {{id = 100, node = "pve1", tags = {"pinned"}}, {id = 101, node = "pve1"}, {id = 102, node = "pve1"}}
  as_planned("rebalance")
  expect.equal(all("node"), {"pve1", "pve2", "pve3"})
  expect.equal(run("rebalance").changes, {})
end)

test("power goes off and on in order", function()
  site {
    {id = 100, node = "pve1", startup = "order=10", ha = true},
    {id = 101, node = "pve2", startup = "order=2", tags = {"db"}},
    {id = 102, node = "pve3", type = "lxc"},
    {id = 103, node = "pve3", running = false},
  }
  expect.matches(table.concat(as_planned("power", "off").changes), "down ct 102.*down vm 100.*down vm 101")
  expect.equal(all("status"), {"stopped", "stopped", "stopped", "stopped"})
  expect.matches(table.concat(run("power", "on").changes), "start vm 101.*start vm 100.*start ct 102")
  expect.equal(all("status"), {"running", "running", "running", "stopped"})
  expect.equal(all("tags"), {{}, {"db"}, {}, {}})
end)

test("tags", function()
  site {{id = 100, node = "pve1", tags = {"test", "web"}}, {id = 200, node = "pve2", type = "lxc"}}
  as_planned("tags", "remove=test", "add=Prod")
  expect.equal(all("tags"), {{"prod", "web"}, {}})
  expect.equal(run("tags", "add=Prod").changes, {"pve2: set tags of ct 200 (guest200)"})
end)

test("backups", function()
  site {{id = 100, node = "pve2", disk = "local-lvm:1"}, {id = 101, node = "pve1"}, {id = 102, node = "pve1", tags = {"no-backup"}}}
  host("pve2"):run("vzdump 100 --storage local")
  expect.matches(run("backups").output, [[recent backup: 1\n.*\n101 +guest101 +none]])
  c:fault("time-skip", {value = "48h"})
  expect.matches(run("backups").output, [[recent backup: 2\n.*\n100 +guest100 +20]])
end)

test("disks", function()
  site {}
  expect.lacks(run("disks").output, "to replace")
  c:fault("disk-smart", {host = "pve2", value = "sda:failing"})
  c:fault("disk-smart", {host = "pve3", value = "sda:worn"})
  expect.matches(run("disks").output, [[to replace: 2\n.*\npve2 +/dev/sda.*FAILED.*\npve3 +/dev/sda]])
end)

test("certificates", function()
  site {}
  expect.lacks(run("certificates").output, "to renew")
  expect.matches(run("certificates", "days=1000").output, [[to renew: 3\n.*\npve1 +pve-ssl.pem]])
end)

test("permissions", function()
  site {}
  host("pve1"):run([[set -e
    pveum group add ops
    pveum user add ann@pve --groups ops
    pveum user add bob@pve --enable 0
    pveum acl modify / --groups ops --roles Administrator
    pveum acl modify /vms/100 --users bob@pve --roles PVEVMUser]])
  expect.contains(run("permissions", "csv=p.csv").output, "ann@pve,active,/,Administrator,ops\nbob@pve,disabled,/vms/100,PVEVMUser,")
end)
