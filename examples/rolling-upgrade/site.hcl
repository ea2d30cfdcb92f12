# Three nodes that are upgraded every week, one after the other. Try it in this folder:
#
#   pxrun lab up --detach
#   pxrun apply form --lab
#   pxrun lab updates add release
#   pxrun plan weekly --lab
#   pxrun apply weekly --lab --var soak=0s
#   pxrun lab down

cluster "prod" {
  node "pve1" {
    address = "192.0.2.71"
    links   = ["10.0.1.71", "10.0.2.71"]
  }
  node "pve2" {
    address = "192.0.2.72"
    links   = ["10.0.1.72", "10.0.2.72"]
  }
  node "pve3" {
    address = "192.0.2.73"
    links   = ["10.0.1.73", "10.0.2.73"]
  }
}

host "nas" { address = "192.0.2.79" }

variable "hours" {
  default     = null
  description = "When a node's upgrade may start, such as \"sat,sun 01:00-06:00\"; null means at any time."
}

variable "soak" {
  default     = "5m"
  description = "How long to watch each upgraded node."
}

runbook "weekly" {
  description = "Upgrade the nodes, one at a time"
  cluster     = cluster.prod

  # The built-in runbook, with a policy for guests that cannot migrate live. `pxrun runbooks args rolling_upgrade` shows all its arguments.
  task "rolling_upgrade" "nodes" {
    containers = "restart_container"
    tagged     = { worker = "shutdown" }
    bring_home = "moved"
    window     = var.hours
    soak       = var.soak
  }
}

# Hooks add tasks to the built-in runbook. If a hook fails, the run stops.
hook "rolling_upgrade" "before_drain" {
  # The database has a replica on another node. Wait until the replica has caught up before changing this node.
  task "command" "replica" {
    run       = "test ! -e /run/replica-behind"
    read_only = true
  }
}

hook "rolling_upgrade" "after_reboot" {
  task "service" "exporter" {
    name  = "cron"
    state = "started"
  }
}

hook "rolling_upgrade" "between_nodes" {
  task "health" "well" {}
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

  # A VM under HA. Once created, it may run on any node.
  task "vm" "database" {
    id     = 100
    node   = "pve1"
    tags   = ["database"]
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
}

# Guests migrate only if an update requires a drain.
defaults "rolling_upgrade" {
  drain = "auto"
}
