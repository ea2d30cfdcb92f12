# A database with a replica on another node. A custom gate keeps a node from being upgraded while the replica lags
# behind. gates/replicas_test.lua tests the gate on simulated nodes:
#
#   pxrun test

cluster "prod" {
  node "pve1" {
    address = "192.0.2.81"
    links   = ["10.0.1.81", "10.0.2.81"]
  }
  node "pve2" {
    address = "192.0.2.82"
    links   = ["10.0.1.82", "10.0.2.82"]
  }
  node "pve3" {
    address = "192.0.2.83"
    links   = ["10.0.1.83", "10.0.2.83"]
  }
}

host "db1" {
  address = "192.0.2.91"
  vars    = { tags = ["postgres"] }
}
host "db2" {
  address = "192.0.2.92"
  vars    = { tags = ["postgres"] }
}

hook "rolling_upgrade" "before_drain" {
  task "gate" "replicas" {
    script = "gates/replicas.lua"
    args   = { lag = "10" }
    within = "10m"
  }
}

# Guests migrate only if an update requires a drain.
defaults "rolling_upgrade" {
  drain = "auto"
}

runbook "form" {
  description = "Create the cluster, or add a node to it"
  cluster     = cluster.prod

  task "cluster_create" "form" {}
  task "node_join" "members" {}
}
