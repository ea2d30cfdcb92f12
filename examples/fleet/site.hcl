# Four clusters with one baseline, and one weekly upgrade in waves.
# Try it in this folder:
#
#   pxrun lab up --formed --detach
#   pxrun apply --lab
#   pxrun apply rolling_upgrade --cluster '*' --lab --var soak=10s
#   pxrun lab down

runbook "site" {
  description = "The baseline of all clusters"
  clusters    = "*"

  task "cluster_create" "form" {}
  task "node_join" "members" {}

  task "node_options" "local" { timezone = cluster.vars.timezone }

  task "datacenter" "options" {
    ha = { shutdown_policy = "migrate" }
  }

  task "user_group" "operators" { comment = "On call" }
}

wave "staging" {
  clusters = [cluster.staging]
  soak     = var.soak
}

wave "home" {
  clusters = [cluster.berlin]
  soak     = var.soak
}

wave "abroad" {
  clusters     = "*" # all the others
  max_parallel = 2
}

# Staging on Monday, Berlin on Wednesday, the others on Friday: each at 02:00 in its own time zone.
schedule "weekly" {
  runbook     = runbook.rolling_upgrade
  clusters    = "*"
  cron        = "mon 02:00"
  later_waves = "tue..sat 02:00"
  timezone    = cluster.vars.timezone
  window      = cluster.vars.window
}

variable "soak" {
  default     = "36h"
  description = "How long a wave must stay healthy before the next wave starts."
}

# Guests migrate only if an update requires a drain.
defaults "rolling_upgrade" {
  drain = "auto"
}
