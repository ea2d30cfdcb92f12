# What pxrun reports: drift, and runs that need a person.
notify "ops" { url = secret.mail_url }

# What Proxmox VE reports: failed backups, fencing, disks.
runbook "mail" {
  description = "Send the warnings and errors of Proxmox VE to the admins"
  cluster     = cluster.office

  task "notification_target" "relay" {
    type         = "smtp"
    server       = "mail.${local.domain}"
    port         = 25
    mode         = "starttls"
    from_address = "pve@${local.domain}"
    mailto       = ["ops@${local.domain}"]
  }

  task "notification_matcher" "problems" {
    targets        = [task.relay.id]
    match_severity = ["warning", "error", "unknown"] # mail to root, as from smartd, is unknown
  }
}
