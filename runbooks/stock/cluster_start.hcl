# Starts a cluster after cluster_stop, even if cluster_stop did not finish.

runbook "cluster_start" {
  description = "Wake the nodes after cluster_stop, wait for quorum and Ceph, and start the guests"

  task "power_on" "nodes" {
    within = arg.nodes_within
    dead   = arg.dead
  }

  task "power_restore" "guests" {
    dead         = arg.dead
    skip         = arg.skip
    ceph_within  = arg.ceph_within
    start_within = arg.start_within
  }

  # Arguments.
  argument "dead" {
    type        = list(string)
    default     = []
    description = "Nodes that you know are powered off; pxrun does not wait for them, and HA may recover their guests"
    choices     = cluster.nodes
  }
  argument "skip" {
    type        = list(number)
    default     = []
    description = "Guests to leave stopped, although they were running before the shutdown"
  }
  argument "nodes_within" {
    type        = string
    default     = "15m"
    description = "Time limit for all nodes to boot; after that, quorum is enough"
    group       = "Time limits"
  }
  argument "ceph_within" {
    type        = string
    default     = "15m"
    description = "Time limit for Ceph to serve all data; 0s skips the wait"
    group       = "Time limits"
  }
  argument "start_within" {
    type        = string
    default     = "5m"
    description = "Time limit for starting each group of guests with the same startup order"
    group       = "Time limits"
  }
}
