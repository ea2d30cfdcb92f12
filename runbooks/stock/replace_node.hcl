# Replaces a working or dead node. Removes the node from the cluster, waits for its reinstallation, and applies the site's runbook
# to the node. That runbook is planned and approved separately, once the new machine is reachable.

runbook "replace_node" {
  description = "Remove a working or dead node, wait for its reinstallation, and set it up again"

  task "replacement" "state" {
    step             = "check"
    node             = arg.node
    again            = arg.again
    fingerprint      = arg.fingerprint
    reused_addresses = arg.reused_addresses
  }

  rolling "living" {
    over = task.state.running ? [arg.node] : []

    task "drain" "evacuate" {
      permanent      = true
      policy         = arg.policy
      containers     = arg.containers
      ignore_options = arg.ignore_options
      reserve        = arg.reserve
      overcommit     = arg.overcommit
      parallel       = arg.parallel
      timeout        = arg.drain_within
      move_timeout   = arg.move_within
      lock_timeout   = arg.unlocked_within
    }

    task "replacement" "power_off" {
      step             = "stop"
      node             = arg.node
      again            = arg.again
      abandon          = arg.abandon
      with_local_disks = arg.policy != "block"
      reused_addresses = arg.reused_addresses
    }
  }

  task "replacement" "dead" {
    when             = task.state.leaving && !task.state.running
    step             = "stop"
    node             = arg.node
    again            = arg.again
    abandon          = arg.abandon
    fingerprint      = arg.fingerprint
    reused_addresses = arg.reused_addresses
  }

  task "ceph_node" "leave_ceph" {
    when   = task.state.leaving
    step   = "remove"
    node   = arg.node
    wipe   = arg.wipe_osds
    within = arg.ceph_within
  }

  task "replacement" "leave_cluster" {
    step             = "remove"
    node             = arg.node
    again            = arg.again
    fingerprint      = arg.fingerprint
    reused_addresses = arg.reused_addresses
  }

  task "replacement" "new_machine" {
    step        = "await"
    node        = arg.node
    again       = arg.again
    fingerprint = arg.fingerprint
    allow_older = arg.allow_older
    within      = arg.install_within
  }

  task "ceph_node" "old_disks" {
    step = "wipe"
    node = arg.node
    wipe = arg.wipe_osds
  }

  task "apply_runbook" "site" {
    name = arg.runbook
  }

  task "ceph_node" "ceph_whole" {
    step   = "verify"
    node   = arg.node
    within = arg.ceph_within
  }

  task "replacement" "put_back" {
    step = "restore"
    node = arg.node
  }

  task "health" "whole" {
    within      = "10m"
  }

  task "replacement" "done" {
    step = "finish"
    node = arg.node
  }

  # Arguments.
  argument "node" {
    type        = string
    description = "The node whose machine is replaced"
    choices     = cluster.nodes
  }
  argument "runbook" {
    type        = string
    default     = "site"
    description = "The site's runbook that sets the node up and joins it"
  }
  argument "policy" {
    type        = string
    default     = "block"
    description = "Policy for guests with local disks on a working node: auto, migrate_with_disks or block"
    choices     = ["auto", "migrate_with_disks", "block"]
  }
  argument "containers" {
    type        = string
    default     = "block"
    description = "Policy for running containers: auto, restart_container or block"
    choices     = ["auto", "restart_container", "block"]
  }
  argument "abandon" {
    type        = list(number)
    default     = []
    description = "IDs of stopped or dead guests whose local disks are abandoned; their configs are kept"
  }
  argument "fingerprint" {
    type        = string
    default     = ""
    description = "The fingerprint of the new machine's host key, from its console; if not set, pxrun asks for confirmation"
  }
  argument "wipe_osds" {
    type        = bool
    default     = false
    description = "Erase the disks of the node's removed OSDs without asking; required for encrypted OSDs"
  }

  # Overrides, by exact name.
  argument "again" {
    type        = string
    default     = ""
    description = "To replace a node again: the host key fingerprint of the machine from the earlier replacement"
    group       = "Overrides"
  }
  argument "reused_addresses" {
    type        = list(string)
    default     = []
    description = "Addresses of a dead node that another machine now uses"
    group       = "Overrides"
  }
  argument "allow_older" {
    type        = list(string)
    default     = []
    description = "Packages (or the value kernel) that may be older on the new machine than on the other nodes"
    group       = "Overrides"
  }
  arguments "rolling_upgrade" "reserve overcommit ignore_options parallel" {}

  # Time limits.
  argument "install_within" {
    type        = string
    default     = "0s"
    description = "How long to wait for the reinstalled machine; 0s means no limit"
    group       = "Time limits"
  }
  argument "ceph_within" {
    type        = string
    default     = "24h"
    description = "Time limit for Ceph to move the data off the node, and later back to it"
    group       = "Time limits"
  }
  arguments "rolling_upgrade" "drain_within move_within unlocked_within" {}
}
