# The new node activates the storages before it has their disks, which are unlike those of the others.
cluster "lab" {
  node "pve1" {
    address = "192.0.2.11"
    vars    = { disks = ["/dev/disk/by-id/ata-1"] }
  }
  node "pve2" {
    address = "192.0.2.12"
    vars    = { disks = ["/dev/disk/by-id/ata-2"] }
  }
}

runbook "site" {
  cluster = cluster.lab

  task "repository" "packages" {
    pve  = "no-subscription"
    ceph = "no-subscription"
  }
  task "cluster_create" "form" {}
  task "node_join" "members" {}
  task "command" "activate" {
    run  = "pvesm status"
    when = task.members.changed
  }
  task "mount" "disk" {
    path   = "/mnt/dumps"
    source = "LABEL=dumps"
    type   = "ext4"
  }
  task "local_disk" "tank" {
    type  = "zfspool"
    raid  = length(self.vars.disks) > 1 ? "mirror" : "single"
    disks = self.vars.disks
  }
  task "zfs_dataset" "isos" { name = "tank/isos" }
  task "storage" "folders" {
    for_each = { dumps = "/mnt/dumps", isos = "/tank/isos" }
    id       = each.key
    type     = "dir"
    path     = each.value
    content  = ["backup", "iso"]
  }
  task "storage" "guests" {
    type    = "zfspool"
    pool    = "tank"
    content = ["images"]
    nodes   = cluster.nodes
  }
  task "vm" "each" {
    for_each = { for n in cluster.nodes : n.name => 100 + tonumber(split(".", n.address)[3]) }
    id       = each.value
    name     = "on-${each.key}"
    node     = each.key
    memory   = 256
    disk "scsi0" {
      storage = "guests"
      size    = "1G"
    }
  }
}
