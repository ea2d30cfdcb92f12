# Powers off a whole cluster. For a UPS, set a deadline: the run then needs no approval, and gates cannot stop it.

runbook "cluster_stop" {
  description = "Record the running guests, shut down all guests in order and power off all nodes"

  task "power_off" "cluster" {
    deadline        = arg.deadline
    last            = arg.last
    autostart       = arg.autostart
    shutdown_within = arg.shutdown_within
    force           = arg.force
    ignore          = arg.ignore
  }

  # Arguments.
  argument "deadline" {
    type        = string
    default     = "0s"
    description = "For a UPS: power off within this time, without approval and even if gates fail; 0s means a planned stop"
  }
  argument "last" {
    type        = list(number)
    default     = []
    description = "Guests to keep running until the run has finished, such as a router"
  }
  argument "autostart" {
    type        = bool
    default     = false
    description = "Let onboot and HA start guests at the next boot, as after a stop with a deadline"
  }
  argument "shutdown_within" {
    type        = string
    default     = "5m"
    description = "Time limit for shutting down each group of guests with the same startup order, in a planned stop"
  }
  argument "force" {
    type        = bool
    default     = false
    description = "Force-stop guests that do not shut down in time"
  }
  argument "ignore" {
    type        = list(string)
    default     = []
    description = "Checks to treat as warnings: nodes, quorum, guests, cannot_start, ceph; the value gates skips the site's gate blocks"
    choices     = ["nodes", "quorum", "guests", "cannot_start", "ceph", "gates"]
  }
}
