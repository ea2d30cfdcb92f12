-- Helpers for the library's scripts: require("sysctl").
local sysctl = {}

function sysctl.current(host, key)
  return host:run({ "sysctl", "-n", key }, { changes = false }).stdout
end

function sysctl.file(key, value)
  return "/etc/sysctl.d/70-" .. key .. ".conf", key .. " = " .. value .. "\n"
end

return sysctl
