# A site: your nodes, and what pxrun does on them. Every .hcl file in this folder is part of the site.

# Replace the names and addresses with yours; one node is enough. A node's name is its host name.
# pxrun logs in as root the way ssh does, so `ssh root@ADDRESS` must work without a password.
cluster "main" {
  node "pve1" { address = "192.0.2.11" }
  node "pve2" { address = "192.0.2.12" }
  node "pve3" { address = "192.0.2.13" }
}

# These commands need only the cluster block:
#
#   pxrun status                  health and pending updates
#   pxrun plan rolling_upgrade    what an upgrade would do; use `apply` to run it
#   pxrun runbooks                the other built-in runbooks

# Your own tasks, for `pxrun plan` and `pxrun apply`. `pxrun modules` lists the task types.
runbook "site" {
  cluster = cluster.main

  task "command" "version" {
    run       = "pveversion"
    read_only = true
  }
}
