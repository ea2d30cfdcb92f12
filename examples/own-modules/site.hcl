# A custom module, written in Lua: modules/tunable.lua. See docs/guides/lua-runbooks.md#write-a-module. Try it in this folder:
#
#   pxrun apply --lab
#   pxrun test

host "web1" { address = "198.51.100.21" }
host "web2" { address = "198.51.100.22" }

module "tunable" {}

runbook "tune" {
  hosts = [host.web1, host.web2]

  task "tunable" "files" {
    key   = "fs.file-max"
    value = 1000000
  }
  task "tunable" "forwarding" {
    key   = "net.ipv4.ip_forward"
    value = 1
  }
}
