-- Checks that the node has an active Proxmox VE subscription that does not expire soon.
--
-- Without a subscription, the enterprise repository refuses the node, so an upgrade cannot download its packages.
--
-- @arg days how many days the subscription must still be valid; default: 14
local words = require("pxrun.words")

local days = words.number("days", 14)
local info = {}
for key, value in self:run({"pvesubscription", "get"}, {changes = false}).stdout:gmatch("(%w+): ([^\n]*)") do info[key] = value end
if not info.status then error("pvesubscription reports no status", 0) end
if info.status ~= "active" then fail("the subscription of " .. self.name .. " is not active: " .. info.status .. (info.message and " (" .. info.message .. ")" or "")) end
local product = info.productname or "the subscription"
local left = (time.parse(words.need(info, "nextduedate")) - time.now()) / 86400
if left < days then fail(string.format("%s expires in %.0f days, on %s", product, left, info.nextduedate)) end
pass(product .. " is active until " .. info.nextduedate)
