# Takes one node out of service for manual work, such as replacing a disk. The node returns to service when you confirm that the
# work is done. "pxrun maintenance NODE" starts this runbook.

runbook "maintenance" {
  description = "Drain a node, wait while a person works on it, verify it and return it to service"

  argument "node" {
    type        = string
    description = "The node to work on"
    choices     = cluster.nodes
  }
  argument "notify_after" {
    type        = string
    default     = "4h"
    description = "Interval between reminders while the node is out of service; 0s disables them"
    group       = "Time limits"
  }

  # Which guests may stop, and how.
  arguments "rolling_upgrade" "policy containers tagged guests reserve overcommit ignore_options parallel on_stall" {}
  argument "bring_home" {
    type        = string
    default     = "moved"
    description = "Which guests migrate back to the node: never, moved or balanced"
    choices     = ["never", "moved", "balanced"]
  }

  # Overrides, by exact name.
  arguments "rolling_upgrade" "ceph_accept tolerate allow_quorum_loss ignore decided ignore_preflight max_nodes backups_within ignore_checks allow_failed may_stop" {}

  # Time limits. The manual work has no time limit.
  arguments "rolling_upgrade" "drain_within move_within unlocked_within return_within healthy_within stalled_within release_within" {}

  task "preflight" "cluster" {
    for            = "running"
    ignore         = arg.ignore_preflight
    maintenance_of = [arg.node]
    backups_within = arg.backups_within
    max_nodes      = arg.max_nodes
  }

  rolling "node" {
    over = [arg.node]

    task "drain" "evacuate" {
      ignore_options    = arg.ignore_options
      allow_quorum_loss = arg.allow_quorum_loss

      policy      = arg.policy
      containers  = arg.containers
      tagged      = arg.tagged
      guests      = try({ for id in arg.guests : regex("^(?:vm|ct):([0-9]+)$", id)[0] => "leave" }, arg.guests)
      bring_home  = arg.bring_home
      reserve     = arg.reserve
      overcommit  = arg.overcommit
      parallel    = arg.parallel
      timeout     = arg.drain_within
      ceph_accept = arg.ceph_accept
      tolerate    = arg.tolerate
      ignore      = arg.ignore

      on_stall     = arg.on_stall
      move_timeout = arg.move_within
      lock_timeout = arg.unlocked_within
    }

    task "handover" "work" {
      notify_after  = arg.notify_after
      return_within = arg.return_within
      ceph_accept   = arg.ceph_accept
      tolerate      = arg.tolerate
      ignore        = arg.ignore
      decided       = arg.decided
    }

    task "node_healthy" "verify" {
      ceph_within  = arg.healthy_within
      ceph_stalled = arg.stalled_within
      ignore       = arg.ignore_checks
      allow_failed = arg.allow_failed
      tolerate     = arg.tolerate

      allow_inactive_storages = contains(arg.ignore_preflight, "storages")
    }

    task "release" "back" {
      timeout  = arg.release_within
      decided  = arg.decided
      may_stop = arg.may_stop
    }
  }

  task "guests_running" "guests" {
    may_stop = arg.may_stop
  }
}
