# Three fresh nodes become a small company's cluster: network, Ceph, backups, firewall, sign-in, certificates, guests
# under HA, and the schedules that keep it current. Try it in this folder:
#
#   pxrun lab up --detach
#   pxrun apply site --lab
#   pxrun status --lab
#   pxrun drift --lab
#   pxrun lab updates add release
#   pxrun schedule run upgrade --lab
#   pxrun lab down
#
# For your own cluster, change inventory.hcl and secrets.hcl, put your key into admin.pub, and review the other files.

# Each task calls a runbook from the file with the same name. One plan covers all these runbooks.
runbook "site" {
  description = "The complete configuration of the cluster"
  cluster     = cluster.office
  plain_names = true # a pool is named "production", not "guests.production"

  task "nodes" "nodes" {}
  task "security" "security" {}
  task "storages" "storages" {}
  task "guests" "guests" {}
  task "people" "people" {}
  task "mail" "mail" {}
}

schedule "upgrade" {
  runbook   = runbook.rolling_upgrade
  cron      = "sat 03:00"
  timezone  = local.timezone
  window    = "4h"
  arguments = { bring_home = "moved" }
}

# This schedule changes nothing. It reports differences from these files, and objects that the files do not declare.
schedule "drift" {
  runbook    = runbook.site
  action     = "drift"
  undeclared = true
  cron       = "23:00"
  timezone   = local.timezone
}

# Guests migrate only if an update requires a drain.
defaults "rolling_upgrade" {
  drain = "auto"
}
