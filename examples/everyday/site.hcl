# Nine everyday jobs as Lua runbooks; docs/guides/recipes.md#everyday-jobs lists them. Try them in this folder:
#
#   pxrun lab up --formed --detach
#   pxrun run inventory.lua --lab
#   pxrun plan tags --lab --arg add=prod
#   pxrun lab down
#   pxrun test

cluster "prod" {
  node "pve1" { address = "192.0.2.81" }
  node "pve2" { address = "192.0.2.82" }
  node "pve3" { address = "192.0.2.83" }
}

# The tests use this host to simulate the operating system inside a container.
host "web" { address = "192.0.2.91" }

runbook "form" {
  description = "Create the cluster, or add a node to it"
  cluster     = cluster.prod

  task "cluster_create" "form" {}
  task "node_join" "members" {}
}
