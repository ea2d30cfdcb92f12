# Four nodes with Proxmox VE 8 and a QDevice. Without the QDevice, both halves of a split cluster would lose quorum. The same files work on
# Proxmox VE 9, where the HA group becomes an HA rule. Try it in this folder:
#
#   pxrun apply --lab --lab-pve 8.4.14

cluster "quad" {
  ssh {
    user      = "root"
    host_keys = "strict"
  }

  # rack determines where guests are placed, and migration is an address in the migration network. links are corosync's networks.
  node "pve1" {
    address = "192.0.2.31"
    links   = ["10.0.1.31", "10.0.2.31"]
    vars    = { rack = "left", migration = "10.0.5.31" }
  }
  node "pve2" {
    address = "192.0.2.32"
    links   = ["10.0.1.32", "10.0.2.32"]
    vars    = { rack = "left", migration = "10.0.5.32" }
  }
  node "pve3" {
    address = "192.0.2.33"
    links   = ["10.0.1.33", "10.0.2.33"]
    vars    = { rack = "right", migration = "10.0.5.33" }
  }
  node "pve4" {
    address = "192.0.2.34"
    links   = ["10.0.1.34", "10.0.2.34"]
    vars    = { rack = "right", migration = "10.0.5.34" }
  }
}

# The QDevice host: any small Debian host that does not depend on the nodes.
host "arbiter" {
  address = "192.0.2.40"
}

host "nas" {
  address = "192.0.2.41"
}

locals {
  left_first = { for n in cluster.quad.nodes : n.name => n.vars.rack == "left" ? 2 : 1 }
}

runbook "site" {
  cluster = cluster.quad

  task "preflight" "ready" {}

  task "cluster_create" "form" {
    name = "quad"
  }

  task "node_join" "members" {
    nodes = cluster.quad.nodes
  }

  # Quorum needs three of five votes. The cluster tolerates the loss of two nodes, or of one node and the QDevice host.
  task "qdevice" "arbiter" {
    arbiter = host.arbiter
    ensure  = length(cluster.nodes) % 2 == 0 ? "present" : "absent" # no QDevice for an odd number of nodes
  }

  # A node that is shut down or rebooted migrates its guests first, over a dedicated network.
  task "datacenter" "options" {
    ha        = { shutdown_policy = "migrate" }
    migration = { type = "secure", network = "10.0.5.0/24" }
  }

  # Shared storage, so that any node can take over a guest.
  task "storage" "shared" {
    type    = "nfs"
    server  = host.nas.address
    export  = "/export/guests"
    content = ["images", "rootdir"]
  }

  task "vm" "guest" {
    id     = 100
    name   = "app"
    node   = "pve1"
    memory = "1G"
    disk "scsi0" {
      storage = "shared"
      size    = "16G"
    }
  }

  task "ha_resource" "app_runs" {
    resources   = ["vm:100"]
    state       = "started"
    max_restart = 2
  }

  # The guest runs in the left rack, and fails over to the right rack.
  task "ha_group" "app" {
    nodes     = local.left_first
    resources = ["vm:100"]
  }
}
