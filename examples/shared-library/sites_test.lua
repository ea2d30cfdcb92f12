for name, folder in pairs({["head office"] = ".", branch = "branch"}) do
  test("the " .. name .. " has nothing left to do after one run", function()
    local c = lab {site = folder}
    expect.equal(c:apply("site").exit, 0)
    expect.equal(c:plan("site").exit, 0)
  end)
end

test("the data center gets the baseline node by node", function()
  local c = lab {site = "datacenter", guests = {{id = 100, node = "pve1", disk = "shared:32"}}}
  local run = c:apply("site")
  expect.equal(run.exit, 0)
  expect.contains(run.output, "vm 100")
  expect.contains(c:host("pve3"):read("/etc/motd"), "pve3 belongs to: Data center")
  expect.equal(c:plan("site").exit, 0)
end)
