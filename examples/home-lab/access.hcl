runbook "access" {
  description = "Who may reach the node, and a token for a dashboard"
  cluster     = cluster.home

  # Proxmox VE opens SSH and the web interface to the set "management". The plan proves that pxrun still gets in.
  task "firewall" "datacenter" {
    ip_set "management" { entries = [local.lan] }
    rule {
      action = "accept"
      macro  = "Ping"
      source = "+management"
    }
  }

  # The user has no password, so nobody can sign in as it.
  task "user" "dashboard" { id = "dashboard@pve" }

  # To get the secret, add secret_file.
  task "api_token" "widget" { id = "${task.dashboard.id}!widget" }

  # A token has only the rights that both it and its user have.
  task "acl" "read_only" {
    path   = "/"
    roles  = ["PVEAuditor"]
    users  = [task.dashboard.id]
    tokens = [task.widget.id]
  }
}
