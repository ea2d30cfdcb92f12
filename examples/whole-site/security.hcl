runbook "security" {
  description = "The cluster's firewall and the nodes' certificates"
  cluster     = cluster.office

  # The plan checks that the rules still allow pxrun, corosync, Ceph and migration traffic.
  task "firewall" "cluster" {
    allow_cluster = true

    # Proxmox VE allows SSH and the web interface from the IP set with this name.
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

  # With DNS validation, the nodes can stay unreachable from the internet. They renew their certificates automatically.
  task "acme" "default" {
    directory    = "https://acme-v02.api.letsencrypt.org/directory"
    contact      = ["ops@${local.domain}"]
    accept_terms = true # the plan shows the URL of the terms
    plugin       = { id = "cloudflare", api = "cf", data = "CF_Token=${secret.dns}" }
    domains      = { for node in cluster.nodes : node.name => ["${node.name}.${local.domain}"] }
  }
}
