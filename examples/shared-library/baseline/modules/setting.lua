local sysctl = require("sysctl")

return {
  summary = "Set a kernel parameter, now and for the next boot",
  args = {
    key   = { doc = "The name of the parameter." },
    value = { type = "integer", doc = "The value of the parameter." },
  },

  plan = function(host, args)
    local path, line = sysctl.file(args.key, args.value)
    if sysctl.current(host, args.key) ~= tostring(args.value) or host:read(path) ~= line then
      return { summary = "set " .. args.key .. " to " .. args.value }
    end
  end,

  apply = function(host, args)
    host:write(sysctl.file(args.key, args.value))
    host:run({ "sysctl", "-w", args.key .. "=" .. args.value })
  end,
}
