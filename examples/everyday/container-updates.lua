-- Upgrades the packages in running Debian and Ubuntu containers, and stops at the first failure.
-- With --check the package lists are not refreshed, so it may show too few updates.
--   pxrun run container-updates.lua -- [tag=prod]
local upgrade = "apt-get -y -o Dpkg::Options::=--force-confold --with-new-pkgs upgrade"
local rows = {}
for _, g in ipairs(cluster():guests({kind = "ct", status = "running", tag = args.tag})) do
  local system, updates = g:config().ostype, "skipped"
  if system == "debian" or system == "ubuntu" then
    g:run("apt-get update -o APT::Update::Error-Mode=any", {timeout = "5m"})
    -- An installation that was cut off leaves packages that apt no longer counts as updates.
    local states = g:query({"dpkg-query", "-W", "-f", "${Status}\n"})
    local unfinished = #regex.all(states, "half-|unpacked|triggers-")
    if unfinished > 0 then
      g:run("DEBIAN_FRONTEND=noninteractive dpkg --force-confold --configure -a", {timeout = "1h"})
    end
    updates = unfinished + #regex.all(g:query("apt-get -s --with-new-pkgs upgrade"), "(?m)^Inst ")
    if updates > 0 then
      g:run("DEBIAN_FRONTEND=noninteractive " .. upgrade, {timeout = "1h"})
    end
  end
  table.insert(rows, {g.id, g.name, system, updates})
end
print(report.table(rows, {"id", "name", "system", "updates"}))
