# A join does not bring the VNets, and a guest on the new node needs one.
cluster "lab" {
  node "pve1" { address = "192.0.2.11" }
  node "pve2" { address = "192.0.2.12" }
}

runbook "site" {
  cluster = cluster.lab

  task "cluster_create" "form" {}
  task "node_join" "members" {}
  task "api_object" "zone" {
    path   = "/cluster/sdn/zones/inner"
    key    = "zone"
    values = { type = "simple" }
  }
  task "api_object" "vnet" {
    path   = "/cluster/sdn/vnets/apps"
    key    = "vnet"
    values = { zone = "inner" }
  }
  task "sdn_apply" "now" {}
  task "vm" "each" {
    for_each = { for n in cluster.nodes : n.name => 100 + tonumber(split(".", n.address)[3]) }
    id       = each.value
    name     = "on-${each.key}"
    node     = each.key
    nic "net0" { bridge = "apps" }
  }
}
