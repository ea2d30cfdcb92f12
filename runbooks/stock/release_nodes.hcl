# Returns healthy nodes to service after a rolling run has left them drained. Use --limit to select nodes.

runbook "release_nodes" {
  description = "Return drained nodes to service: end maintenance and noout, bring guests back"

  rolling "nodes" {
    over = cluster.nodes

    task "node_healthy" "verify" {
      only_drained = true
    }

    task "release" "back" {
      may_stop = arg.may_stop
    }
  }

  task "guests_running" "guests" {
    may_stop = arg.may_stop
  }

  # Arguments.
  arguments "rolling_upgrade" "may_stop" {}
}
