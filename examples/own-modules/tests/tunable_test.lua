local forwarding = {key = "net.ipv4.ip_forward", value = 1}

test("the setting applies now and after a reboot", function()
  local c = lab {site = ".."}
  local r = c:task("tunable", forwarding, {hosts = {"web1"}})
  expect.equal(r.exit, 0)
  expect.equal(#r.changes, 1)
  expect.equal(c:host("web1"):read("/etc/sysctl.d/80-net.ipv4.ip_forward.conf"), "net.ipv4.ip_forward = 1\n")
  expect.equal(#c:task("tunable", forwarding, {hosts = {"web1"}}).changes, 0)
end)

test("a file that somebody has changed is written again", function()
  local c = lab {site = ".."}
  c:task("tunable", forwarding, {hosts = {"web1"}})
  c:host("web1"):write("/etc/sysctl.d/80-net.ipv4.ip_forward.conf", "")
  expect.equal(#c:task("tunable", forwarding, {hosts = {"web1"}}).changes, 1)
end)

test("a value that is not a number is refused", function()
  local r = lab({site = ".."}):task("tunable", {key = "fs.file-max", value = "many"})
  expect.equal(r.exit, 3)
  expect.contains(r.output, "value")
end)
