-- Uncordons the nodes that `kubernetes_drain` has cordoned, as a gate's `after` script.
--
-- A cordon that was there before the drain stays.
--
-- @arg host inherited
-- @arg kubectl inherited
-- @arg names inherited
-- @arg minutes inherited
local kubernetes = require("pxrun.kubernetes")

for _, guest in ipairs(guests) do kubernetes.await(kubernetes.uncordon, guest) end
