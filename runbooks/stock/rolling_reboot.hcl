# Reboots the nodes of a cluster that need it, one at a time. It works like the rolling upgrade, but installs no packages.

runbook "rolling_reboot" {
  description = "Reboot the nodes that need it, one at a time: drain, reboot, verify, return to service"

  task "preflight" "cluster" {
    for            = "running"
    backups_within = arg.backups_within
    max_nodes      = arg.max_nodes
  }

  steps_without "rolling_upgrade" "preflight packages_download upgrade_check upgrade ceph_restart" {}

  # Arguments.
  # @NAME selects the arguments that have this mark in rolling_upgrade.hcl, where the marks are explained.

  argument "reboot" {
    type        = string
    default     = "auto"
    description = "Which nodes to reboot: auto (only nodes that need a reboot), or always"
    choices     = ["auto", "always", "never", "major_upgrade"]
  }
  arguments "rolling_upgrade" "fallback_kernel drain" {}

  # Which guests may stop, and how.
  arguments "rolling_upgrade" "@drain" {}

  # Order and pace.
  arguments "rolling_upgrade" "max_unavailable max_unavailable_per max_failed canary canary_nodes allow_own soak" {}
  arguments "rolling_upgrade" "pause pause_timeout window stop_after" {}
  argument "on_node_failure" {
    type        = string
    default     = "stop"
    description = "What to do when a node fails: stop or skip"
    choices     = ["stop", "skip"]
    group       = "Order and pace"
  }

  # Overrides, by exact name.
  arguments "rolling_upgrade" "allow_quorum_loss max_nodes backups_within" {}
  arguments "rolling_upgrade" "may_stop" {}

  # Time limits for each phase of a node.
  arguments "rolling_upgrade" "drain_within move_within unlocked_within return_within healthy_within stalled_within release_within" {}
}
