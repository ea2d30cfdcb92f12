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
  description = "Snapshot guests, and delete this runbook's oldest snapshots"
  script      = "snapshots.lua"

  argument "tag" {
    description = "Select the guests with this tag."
    type        = string
  }
  argument "keep" {
    description = "The number of snapshots to keep for each guest."
    type        = number
    default     = 3
  }
}

runbook "rebalance" {
  description = "Migrate VMs until memory is spread evenly"
  script      = "rebalance.lua"

  argument "moves" {
    description = "The maximum number of migrations in one run."
    type        = number
    default     = 5
  }
}

runbook "power" {
  description = "Shut all guests down, or start them again"
  script      = "power.lua"

  argument "state" {
    description = "The desired power state of the guests: off or on."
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
    description = "Select only guests whose name matches this pattern."
    type        = string
    default     = null
  }
  argument "pool" {
    description = "Select only guests in this pool."
    type        = string
    default     = null
  }
}

runbook "backups" {
  description = "Report guests without a recent backup"
  script      = "backups.lua"

  argument "hours" {
    description = "The maximum age of a guest's newest backup, in hours."
    type        = number
    default     = 26
  }
}

runbook "disks" {
  description = "Report failing and worn disks"
  script      = "disks.lua"

  argument "life" {
    description = "The minimum remaining lifetime of a disk, in percent."
    type        = number
    default     = 20
  }
}

runbook "certificates" {
  description = "Report certificates that expire soon"
  script      = "certificates.lua"

  argument "days" {
    description = "Report certificates that expire within this number of days."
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
