# Restores lost guests from backups, onto new nodes or into a running cluster. The site's runbook is applied in three parts, before
# and after the restore. If the first part has changes, the restore is planned and approved separately after that part.

runbook "recover" {
  description = "Apply the site, restore lost guests, and start them in their startup order"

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

  # Arguments.
  argument "runbook" {
    type        = string
    default     = "site"
    description = "The site's runbook that sets the cluster up and declares the backup storage"
  }
  argument "from" {
    type        = list(string)
    default     = []
    description = "The storages with the backups; by default all backup storages"
  }
  argument "before" {
    type        = string
    default     = ""
    description = "Ignore backups created after this time, such as 2026-03-01 14:30 (UTC)"
  }
  argument "newest" {
    type        = bool
    default     = false
    description = "Use the newest backup, even if an older backup is verified"
  }
  argument "backups" {
    type        = map(string)
    default     = {}
    description = "Specific backups to restore, as a map from guest ID to volume ID"
  }
  argument "forget" {
    type        = list(string)
    default     = []
    description = "Arguments to reset, instead of reusing their values from earlier runs of this recovery"
  }
  argument "old_nodes" {
    type        = list(string)
    default     = []
    description = "Addresses of the old nodes, if the new nodes use different addresses; the old addresses must not respond"
  }

  argument "guests" {
    type        = list(number)
    default     = []
    description = "Guests to restore; if guests, tags and pools are empty, all guests are restored"
    group       = "Which guests"
  }
  argument "tags" {
    type        = list(string)
    default     = []
    description = "Restore the guests with one of these tags"
    group       = "Which guests"
  }
  argument "pools" {
    type        = list(string)
    default     = []
    description = "Restore the guests in these pools"
    group       = "Which guests"
  }
  argument "except" {
    type        = list(number)
    default     = []
    description = "Guests to skip"
    group       = "Which guests"
  }

  argument "storages" {
    type        = map(string)
    default     = {}
    description = "A map from old storage to new storage; * matches all other storages"
    group       = "Restores"
  }
  argument "bridges" {
    type        = map(string)
    default     = {}
    description = "A map from old bridge to new bridge; * matches all other bridges"
    group       = "Restores"
  }
  argument "per_node" {
    type        = number
    default     = 2
    description = "How many restores run in parallel on a node"
    group       = "Restores"
  }
  argument "per_storage" {
    type        = number
    default     = 2
    description = "How many restores write to a storage in parallel"
    group       = "Restores"
  }

  argument "start" {
    type        = string
    default     = "auto"
    description = "Which guests to start; auto starts guests that are declared in a task, start at boot or have a startup order"
    choices     = ["auto", "all", "none"]
    group       = "Starts"
  }
  argument "stay_stopped" {
    type        = list(number)
    default     = []
    description = "Guests to restore but not start"
    group       = "Starts"
  }
  argument "gates" {
    type        = map(string)
    default     = {}
    description = "A map from startup order to the gate block that must pass before later guests start; the value ask waits for approval"
    group       = "Starts"
  }

  argument "old_is_off" {
    type        = bool
    default     = false
    description = "Confirm in advance that the old cluster and the original guests are powered off"
    group       = "Overrides"
  }
  argument "reused_addresses" {
    type        = list(string)
    default     = []
    description = "IP and MAC addresses of the original guests that other machines now use"
    group       = "Overrides"
  }
  argument "unasked_clusters" {
    type        = list(string)
    default     = []
    description = "Other clusters of the site that are not searched for the original guests"
    group       = "Overrides"
  }
  argument "overcommit" {
    type        = bool
    default     = false
    description = "Restore although the full size of the disks does not fit, as on a thin storage"
    group       = "Overrides"
  }
}
