# Patches the guests themselves. The nodes stay in service.

runbook "guest_upgrade" {
  description = "Install the updates of Debian and Ubuntu guests, one guest at a time"

  task "guest_upgrade" "guests" {
    guests          = arg.guests
    with_tags       = arg.tags
    check_command   = arg.check
    reboot          = arg.reboot
    rollback_within = arg.rollback_within
  }

  argument "guests" {
    type        = list(number)
    default     = []
    description = "The IDs of the guests"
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

  argument "reboot" {
    type        = string
    default     = "never"
    description = "Whether to reboot a guest whose updates need it: never or needed"
    choices     = ["never", "needed"]
  }

  argument "rollback_within" {
    type        = string
    default     = "0s"
    description = "Roll a broken guest back if its snapshot is younger than this; the guest loses its writes since the snapshot"
  }
}
