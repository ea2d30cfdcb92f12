# Three fresh Proxmox VE nodes become a hyper-converged cluster: two corosync links on dedicated networks, Ceph with three monitors and OSDs whose
# databases are on NVMe, a pool for guests, a CephFS, and a guest under HA that any node can take over. Try it in this folder:
#
#   pxrun apply --lab

variable "ceph_network" {
  default     = "10.0.3.0/24"
  description = "The network for Ceph clients and monitors."
}

variable "ceph_cluster_network" {
  default     = "10.0.4.0/24"
  description = "The network for OSD replication."
}

cluster "lab" {
  ssh {
    user      = "root"
    host_keys = "strict"
  }

  # Disks are specified by their stable paths in /dev/disk/by-id. vars contains the addresses in Ceph's networks. pxrun detects these addresses on
  # real nodes. They are listed here so that the lab has them too.
  node "pve1" {
    address = "192.0.2.11"
    links   = ["10.0.1.1", "10.0.2.1"]
    vars    = { ceph = "10.0.3.1", ceph_cluster = "10.0.4.1" }
    osds = [
      { device = "/dev/disk/by-id/ata-ACME_SSD_S1A", db_device = "/dev/disk/by-id/nvme-ACME_NVME_N1" },
      { device = "/dev/disk/by-id/ata-ACME_SSD_S1B", db_device = "/dev/disk/by-id/nvme-ACME_NVME_N1" },
    ]
  }
  node "pve2" {
    address = "192.0.2.12"
    links   = ["10.0.1.2", "10.0.2.2"]
    vars    = { ceph = "10.0.3.2", ceph_cluster = "10.0.4.2" }
    osds = [
      { device = "/dev/disk/by-id/ata-ACME_SSD_S2A", db_device = "/dev/disk/by-id/nvme-ACME_NVME_N2" },
      { device = "/dev/disk/by-id/ata-ACME_SSD_S2B", db_device = "/dev/disk/by-id/nvme-ACME_NVME_N2" },
    ]
  }
  node "pve3" {
    address = "192.0.2.13"
    links   = ["10.0.1.3", "10.0.2.3"]
    vars    = { ceph = "10.0.3.3", ceph_cluster = "10.0.4.3" }
    osds = [
      { device = "/dev/disk/by-id/ata-ACME_SSD_S3A", db_device = "/dev/disk/by-id/nvme-ACME_NVME_N3" },
      { device = "/dev/disk/by-id/ata-ACME_SSD_S3B", db_device = "/dev/disk/by-id/nvme-ACME_NVME_N3" },
    ]
  }
}

runbook "site" {
  cluster = cluster.lab

  # Upgrades need repositories that the nodes can read. ceph_init installs Ceph from the same repository.
  task "repository" "packages" {
    pve  = "no-subscription"
    ceph = "no-subscription"
  }

  task "preflight" "ready" {}

  task "cluster_create" "form" {
    name = "lab"
  }

  task "node_join" "members" {
    nodes = cluster.lab.nodes
  }

  task "ceph_init" "storage" {
    network         = var.ceph_network
    cluster_network = var.ceph_cluster_network

    pool "vm" {
      size     = 3
      min_size = 2
      storage  = true
    }

    fs "cephfs" {
      storage = true
    }
  }

  # A guest on the pool. Once created, it may run on any node.
  task "vm" "database" {
    id     = 100
    node   = "pve1"
    memory = "2G"
    disk "scsi0" {
      storage = "vm"
      size    = "32G"
    }
  }

  task "ha_resource" "database_runs" {
    resources = ["vm:100"]
    state     = "started"
  }

  # The guest runs on pve1, and fails over to pve2 or pve3.
  task "ha_group" "databases" {
    nodes     = { pve1 = 2, pve2 = 1, pve3 = 1 }
    resources = ["vm:100"]
  }
}
