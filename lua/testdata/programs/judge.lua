-- Runs programs in real Lua, each with globals of its own. On standard input each follows a line with its length.
for length in io.lines() do
  local globals = setmetatable({}, {__index = _G})
  globals._G = globals
  local program, problem = loadstring(io.read(tonumber(length)), "=x.lua")
  local ok = false
  if program then ok, problem = pcall(setfenv(program, globals)) end
  if not ok then print("lua5.1 failed:", problem) end
  print("-- end of program")
end
