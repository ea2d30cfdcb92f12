# Upgrades a cluster from Proxmox VE 8 to 9, one node at a time. pxrun checks and repairs all nodes and downloads their packages
# before it drains the first node. A node cannot be rolled back once its first package is unpacked.

runbook "major_upgrade" {
  description = "Upgrade a cluster from Proxmox VE 8 to 9, one node at a time"

  task "preflight" "cluster" {
    for            = "running"
    allow_mixed    = true
    backups_within = arg.backups_within
    max_nodes      = arg.max_nodes
  }

  task "major_check" "ready" {
    decided = arg.decided
  }

  task "major_prepare" "repairs" {
    skip = arg.skip_repairs
  }

  task "major_download" "fetch" {
    channel            = arg.channel
    mirrors            = arg.mirrors
    allow_removals     = arg.allow_removals
    allow_repositories = arg.allow_repositories
    min_free_root      = arg.min_free_root
    min_free_boot      = arg.min_free_boot

    allow_other_versions = arg.allow_other_versions
  }

  task "ha_groups_save" "groups" {}

  # Always one node at a time: in Proxmox VE 8, overlapping changes of membership can hang /etc/pve on all nodes.
  rolling "nodes" {
    over          = cluster.nodes
    soak          = arg.soak
    pause         = arg.pause
    pause_timeout = arg.pause_timeout
    window        = arg.window
    stop_after    = arg.stop_after

    task "drain" "evacuate" {
      # Ceph reports its existing keys as insecure once the first monitor is upgraded.

      settings_of "rolling_upgrade" {}
    }

    task "major_install" "packages" {
      timeout  = arg.upgrade_within

      channel            = arg.channel
      mirrors            = arg.mirrors
      allow_removals     = arg.allow_removals
      allow_repositories = arg.allow_repositories
      min_free_root      = arg.min_free_root
      min_free_boot      = arg.min_free_boot

      allow_other_versions = arg.allow_other_versions
    }

    task "boot_ready" "bootable" {}

    task "reboot" "restart" {
      mode            = "major_upgrade"
      fallback_kernel = arg.fallback_kernel
      return_within   = arg.return_within
    }

    task "node_healthy" "verify" {
      upgraded_to  = arg.to
      ceph_within  = arg.healthy_within
      ceph_stalled = arg.stalled_within
    }

    # Proxmox VE converts the groups as soon as the last node leaves maintenance.
    task "ha_groups_save" "edits" {}

    task_of "rolling_upgrade" "release" {}
  }

  task_of "rolling_upgrade" "guests_running" {}

  task "ha_migrated" "rules" {
    accept = arg.accept_rules
  }

  task "ceph_keys" "keys" {
    rotate = arg.rotate_ceph_keys
  }

  task "health" "after" {
    within      = "5m"

    ask_before = true
  }

  # Arguments.
  # @NAME selects the arguments that have this mark in rolling_upgrade.hcl, where the marks are explained.

  argument "to" {
    type        = number
    default     = 9
    description = "The release to upgrade to; only 9 is supported"

    validation {
      condition     = arg.to == 9
      error_message = "pxrun supports only the upgrade from Proxmox VE 8 to 9."
    }
  }
  argument "decided" {
    type        = map(string)
    default     = {}
    description = "Your answer to each decision that the plan lists, by its exact name"
  }
  argument "skip_repairs" {
    type        = list(string)
    default     = []
    description = "Repairs to skip, by their exact names"
    group       = "Packages"
  }
  argument "rotate_ceph_keys" {
    type        = bool
    default     = false
    description = "Replace Ceph's insecure service keys after the last node"
  }

  # Which guests may stop, and how.
  arguments "rolling_upgrade" "@drain" {}

  # What is installed.
  argument "channel" {
    type        = string
    default     = null
    description = "Proxmox repositories to use: enterprise, no-subscription or test; by default each node's current choice"
    choices     = ["enterprise", "no-subscription", "test"]
  }
  argument "mirrors" {
    type        = map(string)
    default     = {}
    description = "Repository mirrors, as a map from current address to new address"
    group       = "Packages"
  }
  arguments "rolling_upgrade" "allow_removals allow_repositories allow_other_versions" {}
  argument "min_free_root" {
    type        = number
    default     = 5120
    description = "Required free space on / in MiB"
    group       = "Packages"
  }
  argument "min_free_boot" {
    type        = number
    default     = 300
    description = "Required free space for kernels in MiB"
    group       = "Packages"
  }

  # Reboots.
  arguments "rolling_upgrade" "fallback_kernel" {}

  # Order and pace.
  argument "pause" {
    type        = string
    default     = "after_first"
    description = "When to ask for approval: never, before_node or after_first"
    choices     = ["never", "before_node", "after_first"]
  }
  argument "pause_timeout" {
    type        = string
    default     = "7d"
    description = "How long to wait for an approval"
    group       = "Order and pace"
  }
  arguments "rolling_upgrade" "canary_nodes soak window stop_after" {}

  # Overrides, by exact name. The report lists the overrides that were needed.
  arguments "rolling_upgrade" "allow_quorum_loss max_nodes backups_within may_stop" {}
  argument "accept_rules" {
    type        = list(string)
    default     = []
    description = "HA groups that may behave differently after their conversion to HA rules"
    group       = "Overrides"
  }

  # Time limits for each phase of a node.
  arguments "rolling_upgrade" "drain_within move_within unlocked_within upgrade_within return_within healthy_within stalled_within release_within" {}
}
