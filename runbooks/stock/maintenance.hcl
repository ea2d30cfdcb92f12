# Takes one node out of service for manual work, such as replacing a disk. The node returns to service when you confirm that the
# work is done. "pxrun maintenance NODE" starts this runbook.

runbook "maintenance" {
  description = "Drain a node, wait while a person works on it, verify it and return it to service"

  task "preflight" "cluster" {
    for            = "running"
    maintenance_of = [arg.node]
    backups_within = arg.backups_within
    max_nodes      = arg.max_nodes
  }

  rolling "node" {
    over = [arg.node]

    task "drain" "evacuate" {
      settings_of "rolling_upgrade" {}
    }

    task "handover" "work" {
      notify_after  = arg.notify_after
      return_within = arg.return_within
    }

    task_of "rolling_upgrade" "node_healthy" {}

    task "release" "back" {
      timeout  = arg.release_within
      may_stop = arg.may_stop
    }
  }

  task_of "rolling_upgrade" "guests_running" {}

  # Arguments.
  # @NAME selects the arguments that have this mark in rolling_upgrade.hcl, where the marks are explained.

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
  arguments "rolling_upgrade" "@drain -bring_home" {}
  argument "bring_home" {
    type        = string
    default     = "moved"
    description = "Which guests migrate back to the node: never, moved or balanced"
    choices     = ["never", "moved", "balanced"]
  }

  # Overrides, by exact name.
  arguments "rolling_upgrade" "allow_quorum_loss max_nodes backups_within may_stop" {}

  # Time limits. The manual work has no time limit.
  arguments "rolling_upgrade" "drain_within move_within unlocked_within return_within healthy_within stalled_within release_within" {}
}
