test("a server gets the baseline once", function()
  local c = lab {site = "."}
  expect.equal(c:task("base.server", {owner = "Ada", open_files = 4096}).exit, 0)
  expect.contains(c:host("one"):read("/etc/motd"), "one belongs to: Ada")
  expect.equal(c:host("one"):run("sysctl -n fs.file-max").stdout, "4096")
  expect.equal(#c:task("base.server", {owner = "Ada", open_files = 4096}).changes, 0)
end)

test("a frozen server is not changed", function()
  local c = lab {site = "."}
  c:host("one"):write("/etc/change-freeze", "audit")
  expect.contains(c:task("base.server", {owner = "Ada"}).output, "changes are frozen: audit")
  expect.equal(c:host("one"):read("/etc/sysctl.d/70-fs.file-max.conf"), nil)
end)

test("a setting is stored for the next boot", function()
  local c = lab {site = "."}
  expect.equal(c:task("base.setting", {key = "net.ipv4.ip_forward", value = 1}).exit, 0)
  expect.equal(c:host("one"):read("/etc/sysctl.d/70-net.ipv4.ip_forward.conf"), "net.ipv4.ip_forward = 1\n")
end)
