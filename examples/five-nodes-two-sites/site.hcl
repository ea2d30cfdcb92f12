# Five nodes in two locations keep running when either location is lost. Site a has three nodes, and site b has two. The guests of a lost site
# start on the other site, which already has a copy of their disks. Try it in this folder:
#
#   pxrun apply --lab
#
# Why is there a sixth, small node? The surviving nodes need a majority of the cluster's votes and of the Ceph monitors. With five nodes, site b
# would lose quorum when site a fails. A third site must break the tie, and a QDevice alone is not enough:
#
#   - Proxmox VE does not set up a QDevice for an odd number of nodes. If forced, it gives the QDevice four of nine votes, so no node may fail
#     while the QDevice host is down. The qdevice module refuses this setup.
#   - Ceph counts monitors, not votes, and a QDevice is not a monitor. The tie-breaking monitor must run on a cluster node at the third site.
#
# The third site therefore has a small node, the witness, which runs that monitor and has no guests or OSDs. With six nodes, a QDevice is allowed.
# The cluster has seven votes and needs four for quorum:
#
#   lost            remaining                         votes
#   site a          2 of b, the witness, the QDevice  4
#   site b          3 of a, the witness, the QDevice  5
#   the third site  3 of a, 2 of b                    5
#   the QDevice     all six nodes                     6
#
# Without the QDevice, the loss of site a would leave three of six votes, and the cluster would lose quorum.
# A seventh node would replace the QDevice. Add it to site b: if site a had four of the seven votes, the loss of site a would stop the cluster.
#
# The network must never separate sites a and b while the witness still reaches both: see docs/guides/choose-architecture.md.
#
# The witness runs corosync, so the round-trip time to the third site must be below 10 ms, and ideally below 5 ms. If the latency is higher, use
# 2 + 2 nodes and a QDevice, which tolerates far more latency. Use storage replication instead of Ceph in that case.

variable "ceph_network" {
  default     = "10.0.3.0/24"
  description = "The network for Ceph clients and monitors, on all three sites."
}

variable "ceph_cluster_network" {
  default     = "10.0.4.0/24"
  description = "The network for OSD replication, between the two sites with disks."
}

cluster "stretched" {
  ssh {
    user      = "root"
    host_keys = "strict"
  }

  # vars.site determines where guests are placed. Each site has its own switches for the links.
  node "a1" {
    address = "192.0.2.61"
    links   = ["10.0.1.61", "10.0.2.61"]
    vars    = { site = "a", ceph = "10.0.3.61", ceph_cluster = "10.0.4.61" }
    osds = [
      { device = "/dev/disk/by-id/ata-ACME_SSD_A1A" },
      { device = "/dev/disk/by-id/ata-ACME_SSD_A1B" },
    ]
  }
  node "a2" {
    address = "192.0.2.62"
    links   = ["10.0.1.62", "10.0.2.62"]
    vars    = { site = "a", ceph = "10.0.3.62", ceph_cluster = "10.0.4.62" }
    osds = [
      { device = "/dev/disk/by-id/ata-ACME_SSD_A2A" },
      { device = "/dev/disk/by-id/ata-ACME_SSD_A2B" },
    ]
  }
  # The third node of site a runs guests and has no OSDs.
  node "a3" {
    address = "192.0.2.63"
    links   = ["10.0.1.63", "10.0.2.63"]
    vars    = { site = "a", ceph = "10.0.3.63", ceph_cluster = "10.0.4.63" }
  }
  node "b1" {
    address = "192.0.2.71"
    links   = ["10.0.1.71", "10.0.2.71"]
    vars    = { site = "b", ceph = "10.0.3.71", ceph_cluster = "10.0.4.71" }
    osds = [
      { device = "/dev/disk/by-id/ata-ACME_SSD_B1A" },
      { device = "/dev/disk/by-id/ata-ACME_SSD_B1B" },
    ]
  }
  node "b2" {
    address = "192.0.2.72"
    links   = ["10.0.1.72", "10.0.2.72"]
    vars    = { site = "b", ceph = "10.0.3.72", ceph_cluster = "10.0.4.72" }
    osds = [
      { device = "/dev/disk/by-id/ata-ACME_SSD_B2A" },
      { device = "/dev/disk/by-id/ata-ACME_SSD_B2B" },
    ]
  }
  node "witness" {
    address = "192.0.2.81"
    links   = ["10.0.1.81", "10.0.2.81"]
    vars    = { site = "c", ceph = "10.0.3.81" }
  }
}

# The QDevice host: a small Debian host at the third site. It is not a cluster member.
host "arbiter" {
  address = "192.0.2.82"
  vars    = { site = "c" }
}

locals {
  nodes = cluster.stretched.nodes

  # HA node priorities: a guest prefers the nodes of its own site, then the nodes of the other site. It never runs on the witness.
  prefer_a = { for n in local.nodes : n.name => n.vars.site == "a" ? 2 : 1 if n.vars.site != "c" }
  prefer_b = { for n in local.nodes : n.name => n.vars.site == "b" ? 2 : 1 if n.vars.site != "c" }
}

runbook "site" {
  cluster = cluster.stretched

  task "preflight" "ready" {}

  task "cluster_create" "form" {
    name = "stretched"
  }

  task "node_join" "members" {
    nodes = cluster.stretched.nodes
  }

  task "qdevice" "arbiter" {
    arbiter = host.arbiter
    ensure  = length(cluster.nodes) % 2 == 0 ? "present" : "absent" # no QDevice for an odd number of nodes
  }

  # Ceph's stretch mode. Sites a and b have two monitors each, and the witness has the fifth, which breaks the tie. Every pool keeps four
  # copies on different hosts, two per site. If a site is lost, the other site has all data and keeps running.
  #
  # Both sites need the same capacity. Only Ceph 18.2.8, 19.2.3 and later releases can leave stretch mode.
  # The task's size and min_size are the defaults for pools that are created by hand.
  task "ceph_init" "storage" {
    network         = var.ceph_network
    cluster_network = var.ceph_cluster_network
    version         = "squid"
    repository      = "no-subscription"
    size            = 4
    min_size        = 2
    mons            = ["a1", "a2", "b1", "b2", "witness"]
    mgrs            = ["a1", "b1", "witness"]

    crush {
      kind      = "datacenter"
      locations = { for n in local.nodes : n.name => "site-${n.vars.site}" if n.vars.site != "c" }
    }

    stretch {
      tiebreaker = cluster.stretched.witness
    }

    pool "vm" {}
  }

  # The witness does not get the storage, so a drain cannot migrate a guest there, with or without HA.
  task "storage" "vm" {
    type    = "rbd"
    pool    = "vm"
    content = ["images", "rootdir"]
    nodes   = [for n in local.nodes : n if n.vars.site != "c"]
  }

  # A guest for each site. Once created, it may run on any node of sites a and b.
  task "vm" "guest_a" {
    id     = 100
    name   = "app-a"
    node   = cluster.stretched.a1
    memory = "2G"
    disk "scsi0" {
      storage = "vm"
      size    = "32G"
    }
  }

  task "vm" "guest_b" {
    id     = 200
    name   = "app-b"
    node   = cluster.stretched.b1
    memory = "2G"
    disk "scsi0" {
      storage = "vm"
      size    = "32G"
    }
  }

  task "ha_resource" "apps_run" {
    resources = ["vm:100", "vm:200"]
    state     = "started"
  }

  # The guests migrate back when their site is available again.
  task "ha_group" "site-a" {
    nodes      = local.prefer_a
    resources  = ["vm:100"]
    restricted = true
  }

  task "ha_group" "site-b" {
    nodes      = local.prefer_b
    resources  = ["vm:200"]
    restricted = true
  }
}
