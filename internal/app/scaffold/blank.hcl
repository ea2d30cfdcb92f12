# A site: your nodes, and what pxrun does on them. Every .hcl file of this folder is part of it.

# Replace the names and addresses with yours; one node is enough. A node's name is its host name.
# pxrun logs in as root the way ssh does, so `ssh root@ADDRESS` must work without a password.
cluster "main" {
  node "pve1" { address = "192.0.2.11" }
  node "pve2" { address = "192.0.2.12" }
  node "pve3" { address = "192.0.2.13" }
}

# The cluster block is all that these need:
#
#   pxrun status                  health and pending updates
#   pxrun plan rolling_upgrade    what an upgrade would do; `apply` asks, and does it
#   pxrun runbooks                the other built-in runbooks

# Your own tasks, for `pxrun plan` and `pxrun apply`. `pxrun modules` lists what a task can do.
runbook "site" {
  cluster = cluster.main

  task "command" "version" {
    run       = "pveversion"
    read_only = true
  }
}
