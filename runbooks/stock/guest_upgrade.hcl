# Patches the guests themselves. The nodes stay in service.

runbook "guest_upgrade" {
  description = "Install the updates of guests with apt, apk or dnf, one guest at a time"

  task "guest_upgrade" "guests" {
    guests          = arg.guests
    with_tags       = arg.tags
    check_command   = arg.check
    healthy_within  = arg.healthy_within
    reboot          = arg.reboot
    rollback_within = arg.rollback_within
  }

  argument "guests" {
    type        = list(number)
    default     = []
    description = "The IDs of the guests, in the order of their upgrades"
  }

  argument "tags" {
    type        = list(string)
    default     = []
    description = "Also select the guests with one of these tags"
  }

  argument "check" {
    type        = string
    default     = ""
    description = "A read-only shell command that succeeds in a healthy guest"
  }

  argument "healthy_within" {
    type        = string
    default     = "90s"
    description = "How long a guest may take to be healthy after its installation or reboot"
  }

  argument "reboot" {
    type        = string
    default     = "never"
    description = "When to reboot a guest: never, if its updates need that (needed), or also for outdated processes (outdated)"
    choices     = ["never", "needed", "outdated"]
  }

  argument "rollback_within" {
    type        = string
    default     = "0s"
    description = "Roll a broken guest back if its snapshot is younger than this; the guest loses its writes since the snapshot"
  }
}
