# Reports all problems of a cluster. Changes nothing.

runbook "health_check" {
  description = "Check the health of a cluster: quorum, links, HA, Ceph, storages, guests, leftovers of runs"

  argument "ignore" {
    type        = list(string)
    default     = []
    description = "Checks that only warn"
  }

  task "health" "cluster" {
    ignore = arg.ignore
  }
}
