# Notifications from pxrun: drift, and runs that need your attention.
notify "ops" { url = secret.mail_url }

# Notifications from Proxmox VE: failed backups, fencing and disk problems.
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
    match_severity = ["warning", "error", "unknown"] # mail to root (smartd) has the severity "unknown"
  }
}
