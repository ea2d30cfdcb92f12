runbook "access" {
  description = "Restrict access to the node, and create a token for a dashboard"
  cluster     = cluster.home

  # Proxmox VE allows SSH and the web interface from the IP set "management". The plan checks that pxrun can still log in.
  task "firewall" "datacenter" {
    ip_set "management" { entries = [local.lan] }
    rule {
      action = "accept"
      macro  = "Ping"
      source = "+management"
    }
  }

  # This user has no password and cannot sign in.
  task "user" "dashboard" { id = "dashboard@pve" }

  # To save the token's secret, add secret_file.
  task "api_token" "widget" { id = "${task.dashboard.id}!widget" }

  # A permission applies only if both the token and its user have it.
  task "acl" "read_only" {
    path   = "/"
    roles  = ["PVEAuditor"]
    users  = [task.dashboard.id]
    tokens = [task.widget.id]
  }
}
