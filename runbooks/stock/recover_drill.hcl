# Restores the backups that a recovery would take as isolated copies, one after the other, and removes them.

runbook "recover_drill" {
  description = "Restore guests as isolated copies, and report the backups' age and the time taken"

  arguments "recover" "from newest guests tags pools except" {}

  argument "storage" {
    type        = string
    default     = ""
    description = "The storage of the copies; by default each guest's own, or else the first with room"
  }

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
    on_failure = "keep_going" # the report fails for it
  }

  task "recovery" "report" {
    step = "report"
    missing = concat(task.chosen.missing, [
      for id, _ in task.chosen.backups : tonumber(id) if !can(task.copy.items[id].age_seconds)
    ])
    lost_seconds = { for id, c in try(task.copy.items, {}) : id => c.age_seconds }
    took_seconds = { for id, c in try(task.copy.items, {}) : id => c.restore_seconds + c.start_seconds + c.check_seconds }
  }
}
