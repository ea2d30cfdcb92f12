# Returns healthy nodes to service after a rolling run has left them drained. Use --limit to select nodes.

runbook "release_nodes" {
  description = "Return drained nodes to service: end maintenance and noout, bring guests back"

  rolling "nodes" {
    over = cluster.nodes

    task "node_healthy" "verify" {
      ignore       = arg.ignore_checks
      allow_failed = arg.allow_failed
      only_drained = true
    }

    task "release" "back" {
      may_stop = arg.may_stop
    }
  }

  # Arguments.
  argument "ignore_checks" {
    type        = list(string)
    default     = []
    description = "Node health checks to ignore (see the module node_healthy)"
    group       = "Old overrides"
  }
  argument "allow_failed" {
    type        = list(string)
    default     = []
    description = "Failed systemd units to ignore; * is a wildcard"
    group       = "Old overrides"
  }
  arguments "rolling_upgrade" "may_stop" {}
}
