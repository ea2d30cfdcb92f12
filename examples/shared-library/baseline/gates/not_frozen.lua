-- Refuses a host that has the file /etc/change-freeze. The file contains the reason for the freeze.
local reason = self:read("/etc/change-freeze")
if reason then fail("changes are frozen: " .. reason) end
pass("no change freeze")
