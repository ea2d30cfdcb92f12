# Reports all problems of a cluster. Changes nothing.

runbook "health_check" {
  description = "Check quorum, links, HA, Ceph, storages, guests and what earlier runs left set"

  argument "ignore" {
    type        = list(string)
    default     = []
    description = "Checks that only warn"
    group       = "Old overrides"
  }

  task "health" "cluster" {
    ignore = arg.ignore
  }
}
