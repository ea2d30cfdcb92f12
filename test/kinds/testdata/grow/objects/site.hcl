# Objects of the cluster that name each node, or lie on it.
cluster "lab" {
  node "pve1" { address = "192.0.2.11" }
  node "pve2" { address = "192.0.2.12" }
}

runbook "site" {
  cluster = cluster.lab

  task "cluster_create" "form" {}
  task "node_join" "members" {}
  task "node_options" "own" { description = "Node ${self.name}" }
  task "storage" "local" { content = ["iso", "vztmpl", "snippets"] }
  task "storage" "zfs" {
    type    = "zfspool"
    pool    = "tank"
    content = ["images", "rootdir"]
  }
  task "image" "system" {
    storage  = "local"
    template = "debian-13-standard"
  }
  task "image" "snippet" {
    storage = "local"
    name    = "agent.yaml"
    content = "#cloud-config\n"
  }
  task "mapping_dir" "media" {
    map {
      node = cluster.nodes
      path = "/srv/media"
    }
  }
  task "container" "each" {
    for_each = { for n in cluster.nodes : n.name => 100 + tonumber(split(".", n.address)[3]) }
    id       = each.value
    name     = "on-${each.key}"
    node     = each.key
    image    = task.system.volume
    rootfs {
      storage = "zfs"
      size    = "1G"
    }
  }
  task "replication" "copies" {
    for_each = toset([for n in cluster.nodes : n.name if n.name != "pve1"])
    guest    = 111
    target   = each.key
  }
  task "ha_resource" "runs" { resources = ["ct:111"] }
  task "ha_rule" "home" {
    type      = "node-affinity"
    resources = ["ct:111"]
    nodes     = { for n in cluster.nodes : n.name => n.name == "pve1" ? 2 : 1 }
  }
  task "firewall" "all" { allow_cluster = true }
  task "firewall" "own" {
    for_each = toset(cluster.nodes[*].name)
    node     = each.key
    rule {
      action = "accept"
      macro  = "Ping"
    }
  }
}
