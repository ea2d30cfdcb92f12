# Three sites that share a library: this one, branch/ and datacenter/ use baseline/. See docs/guides/libraries.md. Try it in this folder:
#
#   pxrun apply --lab
#   pxrun apply --lab -i branch
#   pxrun test

library "base" { source = "./baseline" }

host "web1" { address = "198.51.100.21" }
host "web2" { address = "198.51.100.22" }

runbook "site" {
  hosts = [host.web1, host.web2]

  task "base.server" "common" { owner = "Head office" }
}
