# Tests the backups that a recovery would use. Restores one guest at a time as an isolated copy, then removes the copy.

runbook "recover_drill" {
  description = "Restore guests as isolated copies, and report the backups' age and the time taken"

  task "recovery" "chosen" {
    step       = "choose"
    from       = arg.from
    newest     = arg.newest
    guests     = arg.guests
    guest_tags = arg.tags
    pools      = arg.pools
    except     = arg.except
  }

  task "restore_drill" "copy" {
    for_each   = task.chosen.backups
    guest      = tonumber(each.key)
    backup     = each.value
    storage    = arg.storage
    on_failure = "keep_going" # the report task reports the failure
  }

  task "recovery" "report" {
    step = "report"
    missing = concat(task.chosen.missing, [
      for id, _ in task.chosen.backups : tonumber(id) if !can(task.copy.items[id].age_seconds)
    ])
    lost_seconds = { for id, c in try(task.copy.items, {}) : id => c.age_seconds }
    took_seconds = { for id, c in try(task.copy.items, {}) : id => c.restore_seconds + c.start_seconds + c.check_seconds }
  }

  # Arguments.
  arguments "recover" "from newest guests tags pools except" {}

  argument "storage" {
    type        = string
    default     = ""
    description = "The storage for the copies; by default each guest's own storage, or else the first storage with enough free space"
  }
}
