locals {
  people = { ann = "admins", ben = "admins", cleo = "developers" }
}

runbook "people" {
  description = "Who may sign in, and what they may do"
  cluster     = cluster.office

  # Passwords stay in the company's directory.
  task "realm" "company" {
    type      = "ldap"
    default   = true
    server    = "ldap.${local.domain}"
    mode      = "ldaps"
    verify    = true
    base_dn   = "ou=people,dc=example,dc=com"
    user_attr = "uid"
    bind_dn   = "cn=proxmox,dc=example,dc=com"
    password  = secret.ldap
  }

  task "user_group" "groups" {
    for_each = distinct(values(local.people))
    id       = each.value
  }

  task "user" "users" {
    for_each = local.people
    id       = "${each.key}@company"
    email    = "${each.key}@${local.domain}"
    groups   = [each.value]
  }

  task "role" "Operator" {
    privileges = ["Pool.Audit", "VM.Audit", "VM.Console", "VM.PowerMgmt", "VM.Snapshot"]
  }

  task "acl" "admins" {
    path   = "/"
    roles  = ["Administrator"]
    groups = ["admins"]
  }

  task "acl" "developers" {
    path   = "/pool/production"
    roles  = ["Operator"]
    groups = ["developers"]
  }

  # A read-only token for monitoring. Its user has no password and cannot sign in.
  task "user" "monitoring" { id = "monitoring@pve" }

  # To save the token's secret, add secret_file.
  task "api_token" "exporter" { id = "${task.monitoring.id}!exporter" }

  # A permission applies only if both the token and its user have it.
  task "acl" "read_only" {
    path   = "/"
    roles  = ["PVEAuditor"]
    users  = [task.monitoring.id]
    tokens = [task.exporter.id]
  }
}
