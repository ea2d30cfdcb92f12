-- Refuses a host on which somebody has written the reason for a change freeze to /etc/change-freeze.
local reason = self:read("/etc/change-freeze")
if reason then fail("changes are frozen: " .. reason) end
pass("no change freeze")
