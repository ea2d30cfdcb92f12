if host("pve3"):read("/root/closed") then
  fail("a member is missing")
end
pass("all members run")
