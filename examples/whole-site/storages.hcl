runbook "storages" {
  description = "Ceph for guests, NFS for images, and a Backup Server"
  cluster     = cluster.office

  # A monitor on each node, and an OSD on each disk of the inventory. A disk that is not empty is refused.
  task "ceph_init" "ceph" {
    network    = local.ceph_network
    version    = "squid"
    repository = "no-subscription"

    pool "vm" { storage = true }
  }

  # The installer's default storages. They are declared so that the drift report does not list them.
  task "storage" "local" {
    type = "dir"
    path = "/var/lib/vz"
  }
  task "storage" "local-lvm" {
    type     = "lvmthin"
    vgname   = "pve"
    thinpool = "data"
    disable  = true # a guest on a local disk could not fail over
  }

  task "storage" "nas" {
    type    = "nfs"
    server  = host.nas.address
    export  = "/export/pve"
    content = ["import", "iso", "snippets"]
  }

  # If the server's certificate is self-signed, add its fingerprint.
  task "storage" "pbs" {
    type      = "pbs"
    server    = host.pbs.address
    datastore = "office"
    username  = "office@pbs"
    password  = secret.pbs
    content   = ["backup"]
  }
}
