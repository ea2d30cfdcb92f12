# Upgrades a cluster one node at a time, without losing quorum, a placement group or a guest. A guest that cannot migrate live
# blocks the upgrade of its node, unless you set a policy for the guest.

runbook "rolling_upgrade" {
  description = "Upgrade a cluster one node at a time: drain, upgrade, reboot, verify, return to service"

  task "preflight" "cluster" {
    for            = "running"
    backups_within = arg.backups_within
    max_nodes      = arg.max_nodes

    remove_old_kernels = arg.remove_old_kernels
  }

  task "packages_download" "fetch" {
    allow_repositories = arg.allow_repositories
    min_free_root      = arg.min_free_root
    hold               = arg.hold

    allow_other_versions = arg.allow_other_versions
    allow_rejected       = arg.allow_rejected
    remove_old_kernels   = arg.remove_old_kernels
  }

  task "upgrade_check" "versions" {
    hold               = arg.hold
    allow_removals     = arg.allow_removals
    allow_repositories = arg.allow_repositories
    allow_different    = arg.allow_different
    min_free_root      = arg.min_free_root
    min_free_boot      = arg.min_free_boot
    remove_old_kernels = arg.remove_old_kernels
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

    task "drain" "evacuate" {
      mode              = arg.drain
      ignore_options    = arg.ignore_options
      allow_quorum_loss = arg.allow_quorum_loss
      defer_stops       = true

      policy      = arg.policy
      containers  = arg.containers
      tagged      = arg.tagged
      guests      = try({ for id in arg.guests : regex("^(?:vm|ct):([0-9]+)$", id)[0] => "leave" }, arg.guests)
      bring_home  = arg.bring_home
      reserve     = arg.reserve
      overcommit  = arg.overcommit
      parallel    = arg.parallel
      canary      = arg.canary_nodes
      allow_own   = arg.allow_own
      timeout     = arg.drain_within

      on_stall     = arg.on_stall
      move_timeout = arg.move_within
      lock_timeout = arg.unlocked_within
    }

    task "upgrade" "packages" {
      timeout  = arg.upgrade_within
      hold     = arg.hold

      allow_removals     = arg.allow_removals
      allow_repositories = arg.allow_repositories
      min_free_root      = arg.min_free_root
      min_free_boot      = arg.min_free_boot

      allow_other_versions = arg.allow_other_versions
      allow_rejected       = arg.allow_rejected
      remove_old_kernels   = arg.remove_old_kernels

      # The package lists were fetched before the first node.
      max_age = "168h"
    }

    task "reboot" "restart" {
      mode            = arg.reboot
      only_planned    = arg.drain == "auto"
      fallback_kernel = arg.fallback_kernel
      return_within   = arg.return_within
    }

    task "node_healthy" "verify" {
      ceph_within  = arg.healthy_within
      ceph_stalled = arg.stalled_within
    }

    task "release" "back" {
      timeout  = arg.release_within
      may_stop = arg.may_stop

      # HA guests get the same time for their return as all others.
      move_timeout = arg.move_within
      settle       = arg.release_within
    }
  }

  task "ceph_restart" "ceph" {
    when             = arg.restart_ceph
    optional         = true
    soak             = arg.soak
    healthy_within   = arg.healthy_within
  }

  task "guests_running" "guests" {
    may_stop = arg.may_stop
  }

  task "upgrade_check" "installed" {
    final              = true
    hold               = arg.hold
    allow_removals     = arg.allow_removals
    allow_repositories = arg.allow_repositories
    allow_different    = arg.allow_different
    min_free_root      = arg.min_free_root
    min_free_boot      = arg.min_free_boot
    remove_old_kernels = arg.remove_old_kernels
  }

  task "old_code" "old_code" {}

  task "health" "after" {
    within   = "5m"

    ask_before = true
  }

  # Arguments.
  # @NAME after an argument's brace is a mark, which traits.go reads. Printed runbooks omit the marks and these lines.
  # @drain         the other runbooks that drain a node declare the argument too
  # @inherited     those runbooks take its value from the upgrade's defaults and schedules
  # @advised       the rollback command that pxrun suggests repeats the argument
  # @upgrade_only  an automatic rollback does not get the argument
  # @remedy        a command that pxrun suggests may set the argument
  # @policy        such a command sets it only to a guest policy, such as shutdown

  argument "drain" { # @advised
    type        = string
    default     = "always"
    description = "Which nodes to drain: always, or auto (only nodes whose update requires a drain)"
    choices     = ["always", "auto"]
  }

  # Which guests may stop, and how.
  argument "policy" { # @drain @inherited @advised @remedy @policy
    type        = string
    default     = "block"
    description = "For VMs that cannot migrate live: auto (the least downtime), migrate_with_disks (copy local disks), shutdown (start again later), leave (stay on the node) or block (refuse)"
    choices     = ["auto", "migrate_with_disks", "shutdown", "leave", "block"]
  }
  argument "containers" { # @drain @inherited @advised @remedy @policy
    type        = string
    default     = "block"
    description = "Policy for containers: auto (the least downtime), restart_container, shutdown, leave or block"
    choices     = ["auto", "restart_container", "shutdown", "leave", "block"]
  }
  argument "tagged" { # @drain @inherited @advised
    type        = map(string)
    default     = {}
    description = "Policies by guest tag"
    group       = "Guests"
  }
  argument "guests" { # @drain @inherited @advised @remedy @policy
    default     = {}
    description = "A map from guest ID to policy; a list such as [\"vm:104\"] gives those guests the policy leave"
    group       = "Guests"
  }
  argument "bring_home" { # @drain @advised
    type        = string
    default     = "never"
    description = "Which guests migrate back to their node: never (none), moved (all) or balanced (only to even out memory use)"
    choices     = ["never", "moved", "balanced"]
  }
  argument "reserve" { # @drain @inherited @advised
    type        = string
    default     = "2GiB"
    description = "Memory to keep free on every node: a size or a percentage"
    group       = "Guests"
  }
  argument "overcommit" { # @drain @inherited @advised @remedy
    type        = bool
    default     = false
    description = "Allow the guests' configured memory to exceed a node's memory"
    group       = "Guests"
  }
  argument "ignore_options" { # @drain @inherited @advised @remedy
    type        = list(string)
    default     = []
    description = "Guest options that are not checked against the target node: a name, or ID:name"
    group       = "Guests"
  }
  argument "parallel" { # @drain
    type        = number
    default     = 0
    description = "Concurrent migrations from a node; 0 uses the datacenter's max_workers"
    group       = "Guests"
  }

  argument "on_stall" { # @drain @inherited @advised
    type        = string
    default     = "block"
    description = "Policy for a VM that writes memory too fast for its migration to finish: block or shutdown"
    choices     = ["block", "shutdown"]
    group       = "Guests"
  }

  # What is installed.
  argument "hold" { # @remedy
    type        = list(string)
    default     = []
    description = "Packages to keep at their current version; kernel keeps all new kernels out"
    group       = "Packages"
  }
  argument "allow_removals" { # @remedy
    type        = list(string)
    default     = []
    description = "Packages that the upgrade may remove"
    group       = "Packages"
  }
  argument "allow_repositories" {
    type        = list(string)
    default     = []
    description = "Repositories, by address, whose suite, origin and subscription are not checked"
    group       = "Packages"
  }
  argument "allow_different" { # @remedy
    type        = list(string)
    default     = []
    description = "Packages that may end up in different versions on different nodes"
    group       = "Packages"
  }
  argument "allow_other_versions" { # @remedy
    type        = list(string)
    default     = []
    description = "Packages that may get another version if the planned version is no longer available"
    group       = "Packages"
  }
  argument "allow_rejected" { # @remedy
    type        = list(string)
    default     = []
    description = "Blocked (rolled back) versions to allow again: a package, package=version, kernel, a run ID, or all"
    group       = "Packages"
  }
  argument "remove_old_kernels" {
    type        = bool
    default     = false
    description = "Remove old kernels first; keep the running, pinned and newest kernels, and the kernel needed for a rollback"
    group       = "Packages"
  }
  argument "min_free_root" { # @remedy
    type        = number
    default     = 2048
    description = "Required free space on / in MiB, on top of the download"
    group       = "Packages"
  }
  argument "min_free_boot" { # @remedy
    type        = number
    default     = 200
    description = "Required free space for kernels in MiB"
    group       = "Packages"
  }

  # Reboots.
  argument "reboot" {
    type        = string
    default     = "auto"
    description = "When to reboot nodes: auto, always, never, or major_upgrade (only if Proxmox VE 9 is installed but not yet booted)"
    choices     = ["auto", "always", "never", "major_upgrade"]
  }
  argument "fallback_kernel" { # @upgrade_only
    type        = bool
    default     = false
    description = "Boot a new kernel once as a test; if it fails, the node automatically boots the previous kernel"
    group       = "Packages"
  }
  argument "restart_ceph" {
    type        = bool
    default     = true
    description = "After the last node, restart the Ceph daemons that still run a replaced version"
    group       = "Packages"
  }

  # Order and pace.
  argument "max_unavailable" { # @upgrade_only
    type        = string
    default     = "1"
    description = "How many nodes may be out of service at the same time: a number or a percentage"
    group       = "Order and pace"
  }
  argument "max_unavailable_per" { # @upgrade_only
    type        = string
    default     = "cluster"
    description = "Scope of max_unavailable: cluster, or site (from vars.site)"
    choices     = ["cluster", "site"]
    group       = "Order and pace"
  }
  argument "max_failed" { # @upgrade_only
    type        = number
    default     = 0
    description = "How many nodes may fail without stopping the run"
    group       = "Order and pace"
  }
  argument "canary" { # @upgrade_only
    type        = number
    default     = 0
    description = "Number of canary nodes, which are processed first and one at a time"
    group       = "Order and pace"
  }
  argument "canary_nodes" { # @upgrade_only
    type        = list(string)
    default     = []
    description = "Nodes to process first"
    choices     = cluster.nodes
    group       = "Order and pace"
  }
  argument "allow_own" { # @advised
    type        = bool
    default     = false
    description = "Drain the node that pxrun runs on, even if the run could not continue after a reboot; pxrun then refuses to reboot that node"
    group       = "Order and pace"
  }
  argument "soak" { # @upgrade_only
    type        = string
    default     = "1m"
    description = "How long to watch each upgraded node"
    group       = "Order and pace"
  }
  argument "pause" { # @upgrade_only
    type        = string
    default     = "never"
    description = "When to ask for approval: never, before_node or after_first"
    choices     = ["never", "before_node", "after_first"]
  }
  argument "pause_timeout" { # @upgrade_only
    type        = string
    default     = "24h"
    description = "How long to wait for an approval, such as \"3d\""
    group       = "Order and pace"
  }
  argument "window" { # @upgrade_only
    type        = string
    default     = null
    description = "Maintenance window in which work on a node may start, such as \"22:00-05:00\""
  }
  argument "stop_after" { # @upgrade_only
    type        = string
    default     = null
    description = "Time limit for the run; work on a node starts only if it is expected to finish in time"
    group       = "Order and pace"
  }
  argument "on_node_failure" { # @upgrade_only
    type        = string
    default     = "stop"
    description = "What to do when a node fails: stop, skip, or rollback (roll back that node, then stop)"
    choices     = ["stop", "skip", "rollback"]
    group       = "Order and pace"
  }

  # Overrides, by exact name. The report lists the overrides that were needed.
  argument "allow_quorum_loss" { # @advised @remedy
    type        = bool
    default     = false
    description = "In a two-node cluster without a QDevice, allow a node to go down although the other node loses quorum"
    group       = "Overrides"
  }
  argument "max_nodes" { # @advised @remedy
    type        = number
    default     = 32
    description = "Maximum number of nodes in the cluster"
    group       = "Overrides"
  }
  argument "backups_within" { # @upgrade_only
    type        = string
    default     = "0s"
    description = "Maximum age of each guest's newest backup; 0s disables the check"
    group       = "Overrides"
  }
  argument "may_stop" { # @inherited @advised @remedy
    type        = list(string)
    default     = []
    description = "IDs of guests that may stay stopped although they were running before"
    group       = "Guests"
  }

  # Time limits for each phase of a node.
  argument "drain_within" { # @advised
    type        = string
    default     = "6h"
    description = "Time limit for draining a node"
    group       = "Time limits"
  }
  argument "move_within" { # @advised
    type        = string
    default     = "2h"
    description = "Time limit for migrating one guest"
    group       = "Time limits"
  }
  argument "unlocked_within" { # @advised
    type        = string
    default     = null
    description = "How long to wait for a locked guest; by default as long as the window allows, and at least 30m"
    group       = "Time limits"
  }
  argument "upgrade_within" { # @advised
    type        = string
    default     = "2h"
    description = "Time limit for installing a node's packages"
    group       = "Time limits"
  }
  argument "return_within" { # @advised
    type        = string
    default     = "30m"
    description = "Time limit for rebooting a node"
    group       = "Time limits"
  }
  argument "healthy_within" { # @advised
    type        = string
    default     = "1h"
    description = "Time limit for Ceph to recover after each node"
    group       = "Time limits"
  }
  argument "stalled_within" { # @advised
    type        = string
    default     = "10m"
    description = "How long to wait if Ceph recovery makes no progress"
    group       = "Time limits"
  }
  argument "release_within" { # @advised
    type        = string
    default     = "3h"
    description = "Time limit for returning a node to service"
    group       = "Time limits"
  }
}
