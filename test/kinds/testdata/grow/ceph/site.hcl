# Ceph is behind a firewall, and the new node has more OSDs than the others.
cluster "lab" {
  node "pve1" {
    address = "192.0.2.11"
    vars    = { ceph = "10.0.3.1" }
    osds    = [{ device = "/dev/disk/by-id/ata-1" }]
  }
  node "pve2" {
    address = "192.0.2.12"
    vars    = { ceph = "10.0.3.2" }
    osds    = [{ device = "/dev/disk/by-id/ata-2" }]
  }
  node "pve3" {
    address = "192.0.2.13"
    vars    = { ceph = "10.0.3.3" }
    osds    = [{ device = "/dev/disk/by-id/ata-3" }]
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
  task "firewall" "all" { allow_cluster = true }
  task "ceph_init" "ceph" {
    network    = "10.0.3.0/24"
    version    = "squid"
    repository = "no-subscription"
    mons       = ["pve1", "pve2", "pve3"]
    pool "vm" { storage = true }
  }
}
