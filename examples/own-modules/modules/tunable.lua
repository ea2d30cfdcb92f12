-- Sets a kernel parameter at run time, and in a file for the next boot.

local function file(args)
  return "/etc/sysctl.d/80-" .. args.key .. ".conf", args.key .. " = " .. args.value .. "\n"
end

local function running(host, args)
  return host:run({ "sysctl", "-n", args.key }, { changes = false }).stdout
end

return {
  summary = "Set a kernel setting, now and for the next boot",
  args = {
    key   = { doc = "The name of the setting.", example = "net.ipv4.ip_forward" },
    value = { type = "integer", doc = "The desired value." },
  },

  plan = function(host, args)
    local path, line = file(args)
    local now = running(host, args)
    if now ~= tostring(args.value) or host:read(path) ~= line then
      return { summary = "set " .. args.key .. " to " .. args.value, before = now, after = tostring(args.value) }
    end
  end,

  apply = function(host, args)
    host:write(file(args))
    host:run({ "sysctl", "-w", args.key .. "=" .. args.value })
  end,
}
