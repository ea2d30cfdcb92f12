# The second site uses individual parts of the library: a gate script, a runbook, a module and a template.

library "base" { source = "../baseline" }

host "router" { address = "198.51.100.31" }

runbook "site" {
  hosts = host.router

  task "gate" "free" { script = "${library.base.path}/gates/not_frozen.lua" }

  task "base.banner" "login" { owner = "Branch office" }

  task "base.setting" "forwarding" {
    key   = "net.ipv4.ip_forward"
    value = 1
  }

  task "template" "issue" {
    path   = "/etc/issue.net"
    source = "${library.base.path}/templates/banner.tmpl"
    vars   = { host = self.name, owner = "Branch office", notice = "Authorized users only." }
  }
}
