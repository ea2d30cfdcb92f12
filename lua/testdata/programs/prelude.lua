-- What every generated program begins with. The first letter of a variable is its type; see grammar.txt.
local function text(v, depth)
  if type(v) == "number" then return v ~= v and "nan" or ("%.17g"):format(v + 0) end
  if type(v) == "string" then return ("%q"):format(v) end
  if type(v) == "function" then return "function" end
  if type(v) ~= "table" then return tostring(v) end
  if depth == 0 then return "table" end
  local fields = {}
  for key, value in pairs(v) do fields[#fields + 1] = text(key, 0) .. "=" .. text(value, depth - 1) end
  table.sort(fields)
  return "{" .. table.concat(fields, ",") .. "}"
end

-- Prints its arguments and returns them, which shows the order of evaluation.
function show(...)
  local line = ""
  for i = 1, select("#", ...) do line = line .. " " .. text((select(i, ...)), 2) end
  print(line)
  return ...
end

-- Prints a result whose last digits depend on the C library.
function roughly(n) print("~" .. text(n)) end

-- Keeps an error of the program's own, which has "E!" in it, and only the place of the interpreter's.
function message(e)
  if type(e) == "string" and not e:find("E!", 1, true) then return e:match("^x.lua:%d+:") end
  return e
end

function caught(ok, ...)
  if ok then return ok, ... end
  return ok, message(...), select("#", ...)
end

function try(...) show(caught(pcall(...))) end

-- Replaces the numbers that are meant to become other strings than in Lua: NaN, -0, and integers of 15 digits or more.
function printable(n)
  local size = math.abs(n)
  if n ~= n or (size >= 1e14 and size < 2 ^ 63 and n % 1 == 0) then return 0.5 end
  return n + 0
end

-- Ends loops and recursion.
function more()
  fuel = fuel - 1
  return fuel > 0
end

function same(...) return ... end

kept = {}
function keep(f) kept[math.min(#kept + 1, 8)] = f end

class = {}
for name in ("add sub mul div mod pow concat call index newindex eq lt le"):gmatch("%a+") do
  class["__" .. name] = function(...)
    show(name, ...)
    return more() and name, "second"
  end
end
function class.__unm(o) return show("unm", o) end
function class.__tostring(o) return "object " .. rawget(o, "id") end

fuel, n1, n2, n3, s1, s2, a1, a2, a3 = 12, 1, 2.5, -3, "pve1 = 10", "a,b,,c", nil, false, "x"
l1, l2, t1, t2, f1, f2 = {3, 1, 2}, {}, {x = 1}, {}, same, show
o1, o2 = setmetatable({id = 1}, class), setmetatable({id = 2}, class)
