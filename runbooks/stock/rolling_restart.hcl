# Activates installed updates without a reboot. It affects only outdated processes.

runbook "rolling_restart" {
  description = "Restart outdated Ceph daemons and services, and migrate VMs whose process is outdated"

  task "ceph_restart" "ceph" {
    when             = contains(["all", "ceph"], arg.only)
    libraries        = true
    soak             = arg.soak
    healthy_within   = arg.healthy_within
  }

  task "old_code_restart" "services" {
    when = contains(["all", "services"], arg.only)
    of   = "services"
  }

  rolling "nodes" {
    over          = cluster.nodes
    soak          = arg.soak
    pause         = arg.pause
    pause_timeout = arg.pause_timeout

    task "drain" "evacuate" {
      only_old_code = true

      # No node goes down.
      allow_quorum_loss = true
      allow_own         = true

      settings_of "rolling_upgrade" {}
    }

    task "old_code_restart" "vms" {
      when = contains(["all", "vms"], arg.only)
      of   = "vms"
    }

    task_of "rolling_upgrade" "release" {}
  }

  task_of "rolling_upgrade" "guests_running" {}

  task "old_code" "old_code" {}

  # Arguments.
  # @NAME selects the arguments that have this mark in rolling_upgrade.hcl, where the marks are explained.

  argument "only" {
    type        = string
    default     = "all"
    description = "What to restart: all, ceph, services or vms"
    choices     = ["all", "ceph", "services", "vms"]
  }

  # Which VMs may stop, and how.
  arguments "rolling_upgrade" "@drain -containers" {}

  # Order and pace.
  arguments "rolling_upgrade" "canary_nodes soak pause pause_timeout" {}

  # Overrides, by exact name.
  arguments "rolling_upgrade" "may_stop" {}

  # Time limits.
  arguments "rolling_upgrade" "drain_within move_within unlocked_within healthy_within release_within" {}
}
