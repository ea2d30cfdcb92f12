# The firewall lets in only the nodes that it lists, so it comes before the join.
cluster "lab" {
  node "pve1" {
    address = "192.0.2.11"
    links   = ["10.0.1.1"]
  }
  node "pve2" {
    address = "192.0.2.12"
    links   = ["10.0.1.2"]
  }
}

runbook "site" {
  cluster = cluster.lab

  task "repository" "packages" {
    pve  = "no-subscription"
    ceph = "no-subscription"
  }
  task "cluster_create" "form" {}
  task "firewall" "all" {
    allow_cluster = true
    alias "local_network" { cidr = "192.0.2.254" }
    ip_set "management" { entries = concat(["192.0.2.254"], cluster.nodes[*].address) }
  }
  task "node_join" "members" {}
}
