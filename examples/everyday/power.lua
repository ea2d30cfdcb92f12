-- Shuts down all guests in reverse start order, and later starts the same guests again.
-- The tag "powered-off" marks the guests that were running. Guests with the same start order are handled together.
--   pxrun run power.lua -- off|on
local state = args.state or args[1]
local off, mark = state == "off", "powered-off"
if not off and state ~= "on" then fail("specify off or on") end

local guests = cluster():guests(off and {status = "running"} or {tag = mark})
local stages = list.group(guests, function(g)
  local startup = g:config().startup or ""
  local order = tonumber(startup:match("order=(%d+)") or startup:match("^%d+") or math.huge)
  return off and -order or order
end)
for _, order in ipairs(list.keys(stages)) do
  parallel(stages[order], function(g)
    if off then
      g:set({tags = {mark, unpack(g.tags)}})
      g:shutdown()
    else
      g:start()
      g:set({tags = list.filter(g.tags, function(tag) return tag ~= mark end)})
    end
  end)
end
