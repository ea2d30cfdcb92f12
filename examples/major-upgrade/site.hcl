# Three nodes go from Proxmox VE 8 to 9, one after the other. Try it in this folder:
#
#   pxrun lab up --pve 8.4.21 --detach
#   pxrun apply form --lab
#   pxrun plan major_upgrade --lab     # lists the open decisions
#   pxrun apply to_nine --lab --var pause=never --var soak=0s
#   pxrun lab down

cluster "prod" {
  node "pve1" {
    address = "192.0.2.81"
    links   = ["10.0.1.81", "10.0.2.81"]
  }
  node "pve2" {
    address = "192.0.2.82"
    links   = ["10.0.1.82", "10.0.2.82"]
  }
  node "pve3" {
    address = "192.0.2.83"
    links   = ["10.0.1.83", "10.0.2.83"]
  }
}

host "nas" { address = "192.0.2.89" }

variable "pause" {
  default     = "after_first"
  description = "When to wait for approval. Let the first node run for a day before you upgrade the other nodes."
}

variable "soak" {
  default     = "1m"
  description = "How long to watch each upgraded node."
}

runbook "to_nine" {
  description = "Upgrade the cluster from Proxmox VE 8 to 9"
  cluster     = cluster.prod

  # `pxrun runbooks args major_upgrade` shows all arguments.
  task "major_upgrade" "nodes" {
    to         = 9
    containers = "restart_container"
    bring_home = "moved"
    pause      = var.pause
    soak       = var.soak

    # The plan lists the names of the required decisions. Write your own answers here. They appear in the report.
    decided = {
      console = "IPMI works on all three nodes"
      backups = "nightly to another site; vm 100 was restored as a test"
    }
  }
}

# Hooks of rolling_upgrade do not apply to this runbook.
hook "major_upgrade" "after_reboot" {
  task "service" "cron" {
    name  = "cron"
    state = "started"
  }
}

runbook "form" {
  description = "Create the cluster, to try this example"
  cluster     = cluster.prod

  task "repository" "packages" {
    hosts        = cluster.prod.nodes
    pve          = "no-subscription"
    ceph         = "no-subscription"
    ceph_release = "squid"
  }

  task "cluster_create" "form" {
    name = "prod"
  }

  task "node_join" "members" {
    nodes = cluster.prod.nodes
  }

  task "storage" "shared" {
    type    = "nfs"
    server  = host.nas.address
    export  = "/export/guests"
    content = ["images", "rootdir"]
  }

  task "vm" "database" {
    id     = 100
    node   = "pve1"
    memory = "2G"
    disk "scsi0" {
      storage = "shared"
      size    = "32G"
    }
  }

  task "ha_resource" "database_runs" {
    resources = ["vm:100"]
    state     = "started"
  }

  # The upgrade turns this group into the rule ha-group-databases.
  task "ha_group" "databases" {
    nodes     = { pve1 = 2, pve2 = 1, pve3 = 1 }
    resources = ["vm:100"]
  }
}
