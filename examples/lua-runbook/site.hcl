# Three nodes, and a custom runbook for them in patch.lua. Try it in this folder:
#
#   pxrun lab up --detach
#   pxrun apply --lab
#   pxrun lab updates add release
#   pxrun plan patch --lab
#   pxrun apply patch --lab --arg max_load=4
#   pxrun lab down

cluster "prod" {
  node "pve1" {
    address = "192.0.2.81"
    vars    = { tags = ["canary"] }
  }
  node "pve2" { address = "192.0.2.82" }
  node "pve3" { address = "192.0.2.83" }
}

host "nas" { address = "192.0.2.89" }

runbook "patch" {
  description = "Upgrade the nodes, the least busy first"
  script      = "patch.lua"

  argument "max_load" {
    description = "Wait until a node's load is below this value before upgrading the node."
    type        = number
    default     = 8
  }
}

runbook "site" {
  description = "Create the cluster, to try this example"
  cluster     = cluster.prod

  task "repository" "packages" {
    hosts        = cluster.prod.nodes
    pve          = "no-subscription"
    ceph         = "no-subscription"
    ceph_release = "squid"
  }
  task "cluster_create" "form" { name = "prod" }
  task "node_join" "members" { nodes = cluster.prod.nodes }
  task "storage" "shared" {
    type    = "nfs"
    server  = host.nas.address
    export  = "/export/guests"
    content = ["images"]
  }
  task "vm" "database" {
    id     = 100
    node   = "pve1"
    memory = "2G"
    disk "scsi0" {
      storage = "shared"
      size    = "32G"
    }
  }
  task "ha_resource" "database_runs" {
    resources = ["vm:100"]
    state     = "started"
  }
}
