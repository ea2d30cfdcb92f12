runbook "security" {
  description = "The cluster's firewall and the nodes' certificates"
  cluster     = cluster.office

  # The plan proves that pxrun, corosync, Ceph and migration still get through.
  task "firewall" "cluster" {
    allow_cluster = true

    # Proxmox VE opens SSH and the web interface to the set of this name.
    ip_set "management" { entries = [local.office_network] }

    # For the guests: see guests.hcl.
    group "web" {
      rule {
        action = "accept"
        macro  = "Web"
      }
    }
    group "db" {
      rule {
        action = "accept"
        macro  = "PostgreSQL"
        source = local.guest_network
      }
    }
    group "admin" {
      rule {
        action = "accept"
        macro  = "SSH"
        source = "+management"
      }
    }
  }

  # Validation by DNS, so the nodes need not be reachable from the internet. They renew by themselves.
  task "acme" "default" {
    directory    = "https://acme-v02.api.letsencrypt.org/directory"
    contact      = ["ops@${local.domain}"]
    accept_terms = true # the plan links to them
    plugin       = { id = "cloudflare", api = "cf", data = "CF_Token=${secret.dns}" }
    domains      = { for node in cluster.nodes : node.name => ["${node.name}.${local.domain}"] }
  }
}
