# With a runbook block, a script can be planned, scheduled, rehearsed, and started from the web page.

runbook "inventory" {
  description = "List all guests"
  script      = "inventory.lua"

  argument "csv" {
    description = "A file to save the list in."
    type        = string
    default     = null
  }
}

runbook "snapshots" {
  description = "Snapshot guests, and delete the oldest such snapshots"
  script      = "snapshots.lua"

  argument "tag" {
    description = "The tag of the guests."
    type        = string
  }
  argument "keep" {
    description = "How many snapshots each keeps."
    type        = number
    default     = 3
  }
}

runbook "rebalance" {
  description = "Migrate VMs until memory is spread evenly"
  script      = "rebalance.lua"

  argument "moves" {
    description = "The most migrations in one run."
    type        = number
    default     = 5
  }
}

runbook "power" {
  description = "Shut all guests down, or start them again"
  script      = "power.lua"

  argument "state" {
    description = "Whether the guests are to be off or on."
    type        = string
    choices     = ["off", "on"]
  }
}

runbook "tags" {
  description = "Add, remove or rename a tag"
  script      = "tags.lua"

  argument "add" {
    description = "The tag to add."
    type        = string
    default     = null
  }
  argument "remove" {
    description = "The tag to remove."
    type        = string
    default     = null
  }
  argument "name" {
    description = "Only guests whose name matches this pattern."
    type        = string
    default     = null
  }
  argument "pool" {
    description = "Only guests of this pool."
    type        = string
    default     = null
  }
}

runbook "container_updates" {
  description = "Upgrade the packages in guests, and roll back on failure"
  script      = "container-updates.lua"

  argument "tag" {
    description = "The tag of the containers and VMs. Without one, all containers and no VMs."
    type        = string
    default     = null
  }
  argument "check" {
    description = "A read-only command that succeeds in a healthy guest."
    type        = string
    default     = null
  }
}

runbook "backups" {
  description = "Report guests without a recent backup"
  script      = "backups.lua"

  argument "hours" {
    description = "How old a backup may be."
    type        = number
    default     = 26
  }
}

runbook "disks" {
  description = "Report failing and worn disks"
  script      = "disks.lua"

  argument "life" {
    description = "The percentage of its life that a disk must have left."
    type        = number
    default     = 20
  }
}

runbook "certificates" {
  description = "Report certificates that expire soon"
  script      = "certificates.lua"

  argument "days" {
    description = "How long a certificate must stay valid."
    type        = number
    default     = 30
  }
}

runbook "permissions" {
  description = "List who has which role"
  script      = "permissions.lua"

  argument "csv" {
    description = "A file to save the list in."
    type        = string
    default     = null
  }
}
