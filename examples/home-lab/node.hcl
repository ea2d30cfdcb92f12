runbook "node" {
  description = "Network, packages, storages and mail of the node"
  cluster     = cluster.home

  # If pxrun cannot reach the node afterwards, the node reverts the change automatically.
  task "network" "interfaces" {
    bridge "vmbr0" {
      vlan_aware = true # so that a guest can join another VLAN, such as that of smart home devices
      address    = "${self.address}/24"
      gateway    = local.router
    }
  }

  task "node_options" "settings" {
    dns_servers = [local.router]
    timezone    = local.timezone
  }

  # Without a subscription, the installer's enterprise repositories make every update fail.
  task "repository" "packages" {
    pve  = "no-subscription"
    ceph = "no-subscription"
  }

  # A disk that is not empty is refused.
  task "local_disk" "tank" {
    type  = "zfspool"
    raid  = "mirror"
    disks = self.vars.disks
  }

  # If you add a second node to site.hcl, the two nodes form a cluster.
  task "cluster_create" "form" { when = length(cluster.nodes) > 1 }
  task "node_join" "members" { when = length(cluster.nodes) > 1 }

  task "storage" "ssd" {
    type    = "zfspool"
    pool    = "tank"
    content = ["images", "rootdir"]
    options = { sparse = true }
  }

  task "storage" "nas" {
    type    = "nfs"
    server  = host.nas.address
    export  = "/export/pve"
    content = ["backup", "import", "vztmpl"]
  }

  # Most mail servers refuse mail that comes straight from a home address.
  task "notification_target" "provider" {
    type         = "smtp"
    server       = "mail.example.com"
    username     = local.email
    password     = secret.smtp
    from_address = local.email
    mailto       = [local.email]
  }

  task "notification_matcher" "problems" {
    targets        = [task.provider.id]
    match_severity = ["warning", "error", "unknown"] # mail to root (ZFS, smartd) has the severity "unknown"
  }
}
