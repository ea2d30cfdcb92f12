# Powers a whole cluster off. With a deadline it is for a UPS: it asks nobody, and no gate stops it.

runbook "cluster_stop" {
  description = "Record what runs, shut down all guests in order and power off all nodes"

  argument "deadline" {
    type        = string
    default     = "0s"
    description = "For a UPS: power off within this time, without approval and whatever the gates say; 0s is a planned stop"
  }
  argument "last" {
    type        = list(number)
    default     = []
    description = "Guests that run until the run has ended, such as a router"
  }
  argument "autostart" {
    type        = bool
    default     = false
    description = "Let onboot and HA start guests at the next boot, as after a stop with a deadline"
  }
  argument "shutdown_within" {
    type        = string
    default     = "5m"
    description = "Time limit for the guests of one startup order, in a planned stop"
  }
  argument "force" {
    type        = bool
    default     = false
    description = "Stop guests hard that take longer"
  }
  argument "ignore" {
    type        = list(string)
    default     = []
    description = "Checks that only warn: nodes, quorum, guests, cannot_start, ceph; gates skips the site's gate blocks"
    choices     = ["nodes", "quorum", "guests", "cannot_start", "ceph", "gates"]
  }

  task "power_off" "cluster" {
    deadline        = arg.deadline
    last            = arg.last
    autostart       = arg.autostart
    shutdown_within = arg.shutdown_within
    force           = arg.force
    ignore          = arg.ignore
  }
}
