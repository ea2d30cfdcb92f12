# Exchanges the disk of a dead or failing OSD. The new OSD gets the old one's device class, encryption, and devices for its database
# and log. The old OSD is destroyed only when a usable disk is there.

runbook "replace_osd" {
  description = "Exchange the disk of a dead or failing OSD, and wait until Ceph is clean"

  task "ceph_osd" "disk" {
    ensure        = "replaced"
    ids           = [arg.osd]
    device        = arg.device
    wipe          = arg.wipe
    disk_timeout  = arg.disk_within
    drain_timeout = arg.ceph_within

    allow_key_loss = true # a copy of the key is kept
  }

  # Arguments.
  argument "osd" {
    type        = number
    description = "The ID of the OSD whose disk is replaced"
  }
  argument "device" {
    type        = string
    default     = ""
    description = "The new disk, by its path in /dev/disk/by-id; by default the node's only empty disk"
  }
  argument "wipe" {
    type        = string
    default     = ""
    description = "The wipe token that the plan prints for a new disk that is not empty"
    group       = "Overrides"
  }
  argument "disk_within" {
    type        = string
    default     = "24h"
    description = "How long to wait for the new disk"
    group       = "Time limits"
  }
  arguments "replace_node" "ceph_within" {}
}
