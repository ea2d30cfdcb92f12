# The third site is a cluster. It applies the library's baseline to one drained node at a time.

library "base" { source = "../baseline" }

cluster "dc" {
  node "pve1" { address = "192.0.2.11" }
  node "pve2" { address = "192.0.2.12" }
  node "pve3" { address = "192.0.2.13" }
}

runbook "site" {
  cluster = cluster.dc

  rolling "nodes" {
    over = cluster.nodes

    task "drain" "evacuate" {}
    task "base.server" "common" { owner = "Data center" }
    task "node_healthy" "verify" {}
    task "release" "back" {}
  }
}
