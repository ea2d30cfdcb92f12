-- Parses the values of `args`, which are strings.
--
-- `words.number("max_lag", 16)` returns that argument as a number, or 16 if it is not given. `words.set("100, 101")` returns
-- a table with the keys "100" and "101". `words.some(list)` formats a list for a message, and shortens it after ten items.
-- `words.flag("pending")` returns a boolean argument. `words.need(answer, "size")` returns a field, and raises an error if it is missing.
local words = {}

function words.number(name, otherwise)
  if args[name] == nil then return otherwise end
  return tonumber(args[name]) or error(name .. " must be a number, got " .. args[name], 0)
end

function words.flag(name)
  local value = args[name] or "false"
  if value ~= "true" and value ~= "false" then error(name .. " must be true or false, got " .. value, 0) end
  return value == "true"
end

function words.need(answer, field)
  return (answer or {})[field] or error("an answer lacks the field " .. field, 2)
end

function words.set(text)
  local set = {}
  for word in (text or ""):gmatch("[^%s,]+") do set[word] = true end
  return set
end

function words.some(list)
  if #list <= 10 then return table.concat(list, ", ") end
  return table.concat(list, ", ", 1, 10) .. " and " .. #list - 10 .. " more"
end

return words
