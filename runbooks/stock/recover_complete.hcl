# Ends a recovery. The site is then applied with a plan of its own, which has its backup jobs and its replication.

runbook "recover_complete" {
  description = "Confirm that a recovery is complete, and resume backups, pruning and replication"

  arguments "recover" "runbook" {}

  task "recovery" "complete" {
    step = "complete"
  }

  task "apply_runbook" "site" {
    name       = arg.runbook
    on_failure = "keep_going" # no other task keeps the backup jobs away
  }
}
