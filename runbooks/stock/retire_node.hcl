# Removes a working or dead node for good. This is the first half of replace_node, but nothing is kept for a successor.
# The node must stay in the site until the run has ended.

runbook "retire_node" {
  description = "Remove a working or dead node for good, with its Ceph daemons and its place in HA"

  task "replacement" "state" {
    step             = "check"
    permanent        = true
    node             = arg.node
    fingerprint      = arg.fingerprint
    reused_addresses = arg.reused_addresses
  }

  task "ceph_node" "move_data" {
    when   = task.state.running
    step   = "empty"
    node   = arg.node
    within = arg.ceph_within
  }

  rolling "living" {
    over = task.state.running ? [arg.node] : []

    task_of "replace_node" "drain" {}

    task "replacement" "power_off" {
      permanent = true
      step      = "stop"

      settings_of "replace_node" {}
    }
  }

  task "replacement" "dead" {
    when             = !task.state.running
    step             = "stop"
    permanent        = true
    node             = arg.node
    abandon          = arg.abandon
    fingerprint      = arg.fingerprint
    reused_addresses = arg.reused_addresses
  }

  task "ceph_node" "leave_ceph" {
    step      = "remove"
    permanent = true
    node      = arg.node
    wipe      = true # this step erases no disk, and keeps a copy of each encryption key
    within    = arg.ceph_within
  }

  task "replacement" "leave_cluster" {
    step             = "remove"
    permanent        = true
    node             = arg.node
    fingerprint      = arg.fingerprint
    reused_addresses = arg.reused_addresses
  }

  # Arguments.
  argument "node" {
    type        = string
    description = "The node to remove"
    choices     = cluster.nodes
  }
  arguments "replace_node" "policy containers abandon fingerprint reused_addresses ceph_within" {}
  arguments "rolling_upgrade" "reserve overcommit ignore_options parallel drain_within move_within unlocked_within" {}
}
