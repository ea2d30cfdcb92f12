for name, folder in pairs({["head office"] = ".", branch = "branch"}) do
  test("the " .. name .. " has nothing left to do after one run", function()
    local c = lab {site = folder}
    expect.equal(c:apply("site").exit, 0)
    expect.equal(c:plan("site").exit, 0)
  end)
end
