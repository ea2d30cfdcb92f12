# A fourth node needs a QDevice, which a firewall must let through.
cluster "lab" {
  node "pve1" {
    address = "192.0.2.11"
  }
  node "pve2" {
    address = "192.0.2.12"
  }
  node "pve3" {
    address = "192.0.2.13"
  }
}

host "arbiter" { address = "192.0.2.50" }

runbook "site" {
  cluster = cluster.lab

  task "repository" "packages" {
    pve  = "no-subscription"
    ceph = "no-subscription"
  }
  task "cluster_create" "form" {}
  task "node_join" "members" {}
  task "qdevice" "vote" {
    arbiter = host.arbiter
    ensure  = length(cluster.nodes) % 2 == 0 ? "present" : "absent"
  }
  task "firewall" "all" { allow_cluster = true }
}
