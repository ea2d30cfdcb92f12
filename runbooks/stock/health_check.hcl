# Reports all problems of a cluster. Changes nothing.

runbook "health_check" {
  description = "Check quorum, links, HA, Ceph, storages, guests and leftovers from earlier runs"

  task "health" "cluster" {}
}
