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

# No task runs on it. Listed here, it also exists in the lab.
host "nas" { address = "192.0.2.20" }

# The files hold placeholders, which are enough for the lab. Neither opens this node.
# Keep real secrets out of version control: use age_file, command or env instead of file.
secret "smtp" { file = "secrets/smtp" }
secret "mail_url" { file = "secrets/mail-url" }

# Each part is a runbook in the file of its name. One plan covers them all.
runbook "site" {
  description = "Everything that must be true of the node"
  cluster     = cluster.home
  plain_names = true # objects are named after their tasks alone, without "guests."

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
  arguments = { policy = "shutdown", containers = "shutdown" }
}

# Changes nothing. It reports what differs from these files.
schedule "drift" {
  runbook  = runbook.site
  action   = "drift"
  cron     = "23:00"
  timezone = local.timezone
}

# What pxrun reports: drift, and runs that need a person.
notify "me" { url = secret.mail_url }

# Guests move only when an update needs that.
defaults "rolling_upgrade" {
  drain = "auto"
}
