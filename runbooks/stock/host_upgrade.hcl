# Patches the site's hosts that are neither nodes nor guests, such as a Backup Server and the QDevice's host.

runbook "host_upgrade" {
  description = "Install the updates of the site's other hosts, one host at a time"

  rolling "hosts" {
    over       = arg.hosts
    window     = arg.window
    stop_after = arg.stop_after

    task "host_upgrade" "patch" {
      check_command  = arg.check
      reboot         = arg.reboot
      healthy_within = arg.healthy_within
      return_within  = arg.return_within

      allow_removals     = arg.allow_removals
      allow_repositories = arg.allow_repositories
      min_free_root      = arg.min_free_root
      min_free_boot      = arg.min_free_boot
    }
  }

  argument "hosts" {
    type        = list(string)
    default     = ["kind:other"]
    description = "The hosts in their order, as names or patterns; kind:other selects all but the nodes and guests"
  }
  argument "check" {
    type        = string
    default     = ""
    description = "A read-only shell command that succeeds on a healthy host"
  }
  argument "reboot" {
    type        = string
    default     = "needed"
    description = "When to reboot a host: never, needed (if its updates ask for that), or outdated (also for processes with replaced files)"
    choices     = ["never", "needed", "outdated"]
  }
  argument "healthy_within" {
    type        = string
    default     = "5m"
    description = "Time limit for a host's services to be healthy after the installation or the reboot"
    group       = "Time limits"
  }
  argument "return_within" {
    type        = string
    default     = "30m"
    description = "Time limit for rebooting a host"
    group       = "Time limits"
  }
  argument "window" {
    type        = string
    default     = null
    description = "Maintenance window in which work on a host may start, such as \"22:00-05:00\""
  }
  argument "stop_after" {
    type        = string
    default     = null
    description = "Time limit for the run, after which no further host is started"
    group       = "Time limits"
  }
  argument "allow_removals" {
    type        = list(string)
    default     = []
    description = "Packages that the upgrade may remove"
    group       = "Packages"
  }
  argument "allow_repositories" {
    type        = list(string)
    default     = []
    description = "Repositories, by address, whose suite is not checked"
    group       = "Packages"
  }
  argument "min_free_root" {
    type        = number
    default     = 512
    description = "Required free space on / in MiB, on top of the download"
    group       = "Packages"
  }
  argument "min_free_boot" {
    type        = number
    default     = 200
    description = "Required free space for kernels in MiB"
    group       = "Packages"
  }
}
