-- record.json is the run of this script by commit 5387464f0, which did not observe steps.
local g, seen = cluster():guests()[1], "nothing"
local read = step("reads", function() return h:query("get x") end)
step("moves", function() h:query("get x") g:migrate("pve2") end)
step("assigns", function() seen = h:query("get x") end)
h:run("die")
return read, g.node, seen
