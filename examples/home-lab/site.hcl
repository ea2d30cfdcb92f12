# One fresh node becomes a home server: a ZFS mirror, a container and a VM, backups to a NAS, a firewall, mail, and
# weekly updates. Try it in this folder:
#
#   pxrun lab up --detach
#   pxrun apply site --lab
#   pxrun status --lab
#   pxrun lab updates add release
#   pxrun schedule run upgrade --lab
#   pxrun lab down
#
# For your own node, change the addresses and disks here, and put your key into admin.pub.

locals {
  lan      = "192.0.2.0/24"
  router   = cidrhost(local.lan, 1)
  timezone = "Europe/Berlin"
  email    = "me@example.com"
}

# A single node needs no Proxmox cluster.
cluster "home" {
  node "pve" {
    address = "192.0.2.10"
    vars    = { disks = ["/dev/disk/by-id/ata-ACME_SSD_A1", "/dev/disk/by-id/ata-ACME_SSD_A2"] }
  }
}

# No task runs on this host. It is declared so that the lab simulates it.
host "nas" { address = "192.0.2.20" }

# These files contain placeholders, which are enough for the lab. Neither secret gives access to this node.
# Keep real secrets out of version control: use age_file, command or env instead of file.
secret "smtp" { file = "secrets/smtp" }
secret "mail_url" { file = "secrets/mail-url" }

# Each task calls a runbook from the file with the same name. One plan covers all these runbooks.
runbook "site" {
  description = "The complete configuration of the node"
  cluster     = cluster.home
  plain_names = true # object names do not get a prefix such as "guests."

  task "node" "node" {}
  task "guests" "guests" {}
  task "access" "access" {}
}

# Guests stop only if the node has to reboot, and then start again.
schedule "upgrade" {
  runbook   = runbook.rolling_upgrade
  cron      = "sun 04:00"
  timezone  = local.timezone
  window    = "2h"
  arguments = { policy = "auto", containers = "auto" }
}

# This schedule changes nothing. It reports differences between the node and these files.
schedule "drift" {
  runbook  = runbook.site
  action   = "drift"
  cron     = "23:00"
  timezone = local.timezone
}

# Notifications from pxrun: drift, and runs that need your attention.
notify "me" { url = secret.mail_url }

# Guests migrate only if an update requires a drain.
defaults "rolling_upgrade" {
  drain = "auto"
}
