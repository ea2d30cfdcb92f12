# Brings lost guests back from their backups, onto fresh nodes or into a living cluster. The site's runbook is applied in three
# parts around that. If its first part has work to do, the guests get a plan and an approval of their own afterwards.

runbook "recover" {
  description = "Apply the site, restore the guests that are lost, and start them in their order"

  argument "runbook" {
    type        = string
    default     = "site"
    description = "The site's runbook that sets the cluster up and declares the backup storage"
  }
  argument "from" {
    type        = list(string)
    default     = []
    description = "The storages with the backups; by default all that take backups"
  }
  argument "before" {
    type        = string
    default     = ""
    description = "Take no backup from after this time, such as 2026-03-01 14:30 (UTC)"
  }
  argument "newest" {
    type        = bool
    default     = false
    description = "Take the newest backup, even if an older one is verified"
  }
  argument "backups" {
    type        = map(string)
    default     = {}
    description = "For a guest's ID, the volume ID of the backup to take"
  }
  argument "forget" {
    type        = list(string)
    default     = []
    description = "Arguments whose values from earlier runs of this recovery no longer hold"
  }
  argument "old_nodes" {
    type        = list(string)
    default     = []
    description = "Addresses of the old nodes, if the new ones have others; none may answer"
  }

  argument "guests" {
    type        = list(number)
    default     = []
    description = "Choose these guests; without guests, tags and pools, all are chosen"
    group       = "Which guests"
  }
  argument "tags" {
    type        = list(string)
    default     = []
    description = "Choose the guests with one of these tags"
    group       = "Which guests"
  }
  argument "pools" {
    type        = list(string)
    default     = []
    description = "Choose the guests of these pools"
    group       = "Which guests"
  }
  argument "except" {
    type        = list(number)
    default     = []
    description = "Guests that are left out"
    group       = "Which guests"
  }

  argument "storages" {
    type        = map(string)
    default     = {}
    description = "The new storage for each old one; * stands for all others"
    group       = "Restores"
  }
  argument "bridges" {
    type        = map(string)
    default     = {}
    description = "The new bridge for each old one; * stands for all others"
    group       = "Restores"
  }
  argument "per_node" {
    type        = number
    default     = 2
    description = "How many restores run at once on a node"
    group       = "Restores"
  }
  argument "per_storage" {
    type        = number
    default     = 2
    description = "How many restores write to a storage at once"
    group       = "Restores"
  }

  argument "start" {
    type        = string
    default     = "auto"
    description = "Which guests start: auto takes those with a task, a start at boot or a startup order"
    choices     = ["auto", "all", "none"]
    group       = "Starts"
  }
  argument "stay_stopped" {
    type        = list(number)
    default     = []
    description = "Guests that are restored and not started"
    group       = "Starts"
  }
  argument "gates" {
    type        = map(string)
    default     = {}
    description = "For a startup order, the gate block that must pass before later guests start; ask waits for a person"
    group       = "Starts"
  }

  argument "old_is_off" {
    type        = bool
    default     = false
    description = "Confirms that the old cluster and the originals are off, so that nobody is asked"
    group       = "Overrides"
  }
  argument "reused_addresses" {
    type        = list(string)
    default     = []
    description = "IP and MAC addresses of originals that other machines have now"
    group       = "Overrides"
  }
  argument "unasked_clusters" {
    type        = list(string)
    default     = []
    description = "Other clusters of the site that are not asked for originals"
    group       = "Overrides"
  }
  argument "overcommit" {
    type        = bool
    default     = false
    description = "Restore although the full size of the disks does not fit, as on a thin storage"
    group       = "Overrides"
  }

  task "recovery" "backups" {
    step             = "check"
    from             = arg.from
    restore_before   = arg.before
    newest           = arg.newest
    backups          = arg.backups
    forget           = arg.forget
    guests           = arg.guests
    guest_tags       = arg.tags
    pools            = arg.pools
    except           = arg.except
    gates            = arg.gates
    unasked_clusters = arg.unasked_clusters
    old_nodes        = arg.old_nodes
    reused_addresses = arg.reused_addresses
  }

  task "recovery" "terms" {
    step             = "terms"
    from             = arg.from
    restore_before   = arg.before
    newest           = arg.newest
    backups          = arg.backups
    forget           = arg.forget
    guests           = arg.guests
    guest_tags       = arg.tags
    pools            = arg.pools
    except           = arg.except
    storages         = arg.storages
    bridges          = arg.bridges
    start            = arg.start
    stay_stopped     = arg.stay_stopped
    old_nodes        = arg.old_nodes
    reused_addresses = arg.reused_addresses
  }

  task "apply_runbook" "site" {
    name = arg.runbook
    part = "frame"
  }

  task "recovery" "restore" {
    step             = "restore"
    from             = arg.from
    restore_before   = arg.before
    newest           = arg.newest
    backups          = arg.backups
    forget           = arg.forget
    guests           = arg.guests
    guest_tags       = arg.tags
    pools            = arg.pools
    except           = arg.except
    storages         = arg.storages
    bridges          = arg.bridges
    per_node         = arg.per_node
    per_storage      = arg.per_storage
    overcommit       = arg.overcommit
    start            = arg.start
    stay_stopped     = arg.stay_stopped
    old_nodes        = arg.old_nodes
    old_is_off       = arg.old_is_off
    unasked_clusters = arg.unasked_clusters
    reused_addresses = arg.reused_addresses
  }

  task "apply_runbook" "settings" {
    name = arg.runbook
    part = "guests"
  }

  task "recovery" "start" {
    step             = "start"
    restore_before   = arg.before
    backups          = arg.backups
    start            = arg.start
    stay_stopped     = arg.stay_stopped
    gates            = arg.gates
    unasked_clusters = arg.unasked_clusters
    reused_addresses = arg.reused_addresses
    on_failure       = "keep_going"
  }

  task "apply_runbook" "rest" {
    name = arg.runbook
    part = "rest"
  }
}
