# Completes a recovery. pxrun then plans and applies the site separately, including its backup jobs and replication.

runbook "recover_complete" {
  description = "Confirm that a recovery is complete, and resume backups, pruning and replication"

  task "recovery" "complete" {
    step = "complete"
  }

  task "apply_runbook" "site" {
    name       = arg.runbook
    on_failure = "keep_going" # create the backup jobs even if another task fails
  }

  # Arguments.
  arguments "recover" "runbook" {}
}
