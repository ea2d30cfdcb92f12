# Upgrades Ceph to its next release. No guest migrates and no node reboots.

runbook "ceph_upgrade" {
  description = "Upgrade Ceph by one release: install it, then restart its daemons in order"

  task "ceph_upgrade_packages" "packages" {
    to             = arg.to
    healthy_within = arg.healthy_within

    allow_removals     = arg.allow_removals
    allow_repositories = arg.allow_repositories

    allow_other_versions = arg.allow_other_versions
  }

  task "ceph_upgrade_daemons" "daemons" {
    to             = arg.to
    healthy_within = arg.healthy_within
    start_within   = arg.start_within
    soak           = arg.soak
  }

  task "ceph_upgrade_finish" "finish" {
    to             = arg.to
    healthy_within = arg.healthy_within
  }

  task "ceph_keys" "keys" {
    rotate = arg.rotate_ceph_keys
  }

  # Arguments.
  argument "to" {
    type        = string
    description = "The next Ceph release; update pxrun if it is not listed"
    choices     = ["CEPH_RELEASES"]
  }
  argument "allow_removals" {
    type        = list(string)
    default     = []
    description = "Packages that the installation may remove"
    group       = "Packages"
  }
  argument "allow_other_versions" {
    type        = list(string)
    default     = []
    description = "Packages that may get another version if the planned version is no longer available"
    group       = "Packages"
  }
  argument "allow_repositories" {
    type        = list(string)
    default     = []
    description = "Repositories, by address, whose suite and origin are not checked"
    group       = "Packages"
  }
  argument "start_within" {
    type        = string
    default     = "20m"
    description = "Time limit for a restarted daemon to join the cluster"
    group       = "Time limits"
  }
  argument "healthy_within" {
    type        = string
    default     = "1h"
    description = "Time limit for Ceph to recover after each restart"
    group       = "Time limits"
  }
  argument "soak" {
    type        = string
    default     = "1m"
    description = "How long each kind of daemon runs the new release on the first node before it restarts on the others"
  }
  argument "rotate_ceph_keys" {
    type        = bool
    default     = false
    description = "Rotate the keys of Ceph's daemons at the end, if Ceph reports them as insecure"
  }
}
