locals {
  domain   = "example.com"
  timezone = "Europe/Berlin"
  gateway  = "192.0.2.1"
  dns      = ["192.0.2.53"]

  office_network = "198.51.100.0/24" # the admins' network
  ceph_network   = "10.0.3.0/24"
  guest_network  = "203.0.113.0/24"
  guest_vlan     = 30
}

# Disks are named by their paths in /dev/disk/by-id, which stay the same across boots.
cluster "office" {
  node "pve1" {
    address = "192.0.2.11"
    links   = ["10.0.1.11", "10.0.2.11"]
    vars    = { ceph = "10.0.3.11" }
    osds    = [for serial in ["1A", "1B"] : { device = "/dev/disk/by-id/nvme-ACME_${serial}" }]
  }
  node "pve2" {
    address = "192.0.2.12"
    links   = ["10.0.1.12", "10.0.2.12"]
    vars    = { ceph = "10.0.3.12" }
    osds    = [for serial in ["2A", "2B"] : { device = "/dev/disk/by-id/nvme-ACME_${serial}" }]
  }
  node "pve3" {
    address = "192.0.2.13"
    links   = ["10.0.1.13", "10.0.2.13"]
    vars    = { ceph = "10.0.3.13" }
    osds    = [for serial in ["3A", "3B"] : { device = "/dev/disk/by-id/nvme-ACME_${serial}" }]
  }
}

# No task runs on these two hosts. They are declared so that the lab simulates them.
host "nas" { address = "192.0.2.21" }
host "pbs" { address = "192.0.2.22" }
