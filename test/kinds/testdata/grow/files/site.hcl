# Files in /etc/pve are those of the cluster once the node has joined.
cluster "lab" {
  node "pve1" { address = "192.0.2.11" }
  node "pve2" { address = "192.0.2.12" }
}

runbook "site" {
  cluster = cluster.lab

  task "cluster_create" "form" {}
  task "node_join" "members" {}
  task "file" "shared" {
    path    = "/etc/pve/notes.txt"
    content = "for all\n"
  }
  task "user_group" "ops" {}
  task "acl" "each" {
    for_each = toset(cluster.nodes[*].name)
    path     = "/nodes/${each.key}"
    roles    = ["PVEAuditor"]
    groups   = ["ops"]
  }
  task "backup_job" "per_node" {
    for_each = toset(cluster.nodes[*].name)
    id       = "on-${each.key}"
    node     = each.key
    all      = true
    storage  = "local"
    schedule = "02:00"
  }
  task "network" "guests" {
    bridge "vmbr5" { ports = ["nic1"] }
  }
  task "watchdog" "soft" { module = "softdog" }
}
