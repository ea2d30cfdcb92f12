local a = host("a")
local version = a:query("cat /root/version")
step("backup", function() a:run("echo backup >>/root/log") end)
a:run("test -e /root/repaired && echo install " .. version .. " >>/root/log")
