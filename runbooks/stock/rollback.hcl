# Rolls back an upgrade, one node at a time. It works like the rolling upgrade, but installs each node's saved package versions.

runbook "rollback" {
  description = "Roll back the last upgrade node by node: drain, downgrade, reboot, verify, return to service"

  task "preflight" "cluster" {
    for            = "running"
    backups_within = arg.backups_within
    max_nodes      = arg.max_nodes
  }

  rolling "nodes" {
    over            = cluster.nodes
    max_unavailable = arg.max_unavailable
    canary          = arg.canary
    max_failed      = arg.max_failed
    soak            = arg.soak

    max_unavailable_per = arg.max_unavailable_per

    pause           = arg.pause
    pause_timeout   = arg.pause_timeout
    window          = arg.window
    stop_after      = arg.stop_after
    on_node_failure = arg.on_node_failure

    task_of "rolling_upgrade" "drain" {}

    task "downgrade" "packages" {
      run         = arg.run
      kernel_only = arg.kernel_only
      packages    = arg.packages
      timeout     = arg.upgrade_within

      allow_unread_pools = arg.allow_unread_pools
    }

    task "reboot" "restart" {
      mode          = arg.reboot
      only_planned  = arg.drain == "auto"
      return_within = arg.return_within
    }

    task_of "rolling_upgrade" "node_healthy" {}

    # The new kernel can be removed now that it no longer runs.
    task "downgrade" "kernel" {
      run         = arg.run
      kernel_only = arg.kernel_only
      packages    = arg.packages
      timeout     = arg.upgrade_within

      allow_unread_pools = arg.allow_unread_pools
    }

    task_of "rolling_upgrade" "release" {}
  }

  task_of "rolling_upgrade" "guests_running" {}

  task "old_code" "old_code" {}

  task_of "rolling_upgrade" "health" {}

  # Arguments.
  # @NAME selects the arguments that have this mark in rolling_upgrade.hcl, where the marks are explained.

  # What to roll back.
  argument "run" {
    type        = string
    default     = ""
    description = "The upgrade run to roll back, together with all later upgrades; by default the last upgrade"
  }
  argument "kernel_only" {
    type        = bool
    default     = false
    description = "Roll back only the kernel"
  }
  argument "packages" {
    type        = list(string)
    default     = []
    description = "Roll back only these packages, and any packages that must be downgraded with them"
  }
  argument "allow_unread_pools" {
    type        = bool
    default     = false
    description = "Roll back ZFS or the kernel although the features of the ZFS pools cannot be read"
    group       = "Overrides"
  }
  arguments "rolling_upgrade" "drain reboot" {}

  # Which guests may stop, and how.
  arguments "rolling_upgrade" "@drain" {}

  # Order and pace.
  arguments "rolling_upgrade" "max_unavailable max_unavailable_per max_failed canary canary_nodes allow_own soak" {}
  arguments "rolling_upgrade" "pause pause_timeout window stop_after" {}
  arguments "rolling_reboot" "on_node_failure" {}

  # Overrides, by exact name.
  arguments "rolling_upgrade" "allow_quorum_loss max_nodes backups_within" {}
  arguments "rolling_upgrade" "may_stop" {}

  # Time limits for each phase of a node.
  arguments "rolling_upgrade" "drain_within move_within unlocked_within upgrade_within return_within healthy_within stalled_within release_within" {}
}
