runbook "nodes" {
  description = "Network, packages and clocks of the nodes, and the cluster"
  cluster     = cluster.office

  # Changes one node at a time. If pxrun cannot reach a node afterwards, the node reverts the change automatically.
  task "network" "interfaces" {
    bond "bond0" {
      members = ["nic0", "nic1"]
      mode    = "lacp"
    }
    bridge "vmbr0" {
      ports      = ["bond0"]
      vlan_aware = true
      address    = "${self.address}/24"
      gateway    = local.gateway
    }

    # Corosync needs low latency, so its first link has a dedicated NIC. The second link is the fallback.
    interface "nic2" { address = "${self.links[0]}/24" }
    vlan "vmbr0.20" { address = "${self.links[1]}/24" }

    bond "bond1" {
      members     = ["nic3", "nic4"]
      mode        = "lacp"
      hash_policy = "layer3+4" # spreads Ceph's many connections over both NICs
      mtu         = 9000
      address     = "${self.vars.ceph}/24"
    }
  }

  task "node_options" "settings" {
    dns_servers = local.dns
    dns_search  = [local.domain]
    timezone    = local.timezone
  }

  task "time_sync" "clocks" {}

  # With a subscription, write "enterprise" here and in storages.hcl.
  task "repository" "packages" {
    pve          = "no-subscription"
    ceph         = "no-subscription"
    ceph_release = "squid"
  }

  task "preflight" "ready" { min_links = 2 }
  task "cluster_create" "form" { name = cluster.name }
  task "node_join" "members" {}

  task "datacenter" "options" {
    ha        = { shutdown_policy = "migrate" }
    migration = { type = "secure", network = local.ceph_network }
  }
}
