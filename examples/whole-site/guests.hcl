locals {
  # A VM's ID is also the last part of its address.
  vms = {
    web1 = { id = 201, role = "web", memory = "2G", disk = "16G" }
    web2 = { id = 202, role = "web", memory = "2G", disk = "16G" }
    db   = { id = 210, role = "db", memory = "4G", disk = "64G" }
  }
}

runbook "guests" {
  description = "A template, its clones under HA, and their backups"
  cluster     = cluster.office

  task "image" "debian" {
    storage  = "nas"
    url      = "https://cloud.debian.org/images/cloud/trixie/20251117-2299/debian-13-genericcloud-amd64-20251117-2299.qcow2"
    checksum = "sha512:e5563c7bb388eebf7df385e99ee36c83cd16ba8fad4bd07f4c3fd725a6f1cf1cb9f54c6673d4274a856974327a5007a69ff24d44f9b21f7f920e1938a19edf7e"
  }

  task "pool" "production" {}

  task "vm" "template" {
    id       = 9000
    name     = "debian-13"
    template = true
    disk "scsi0" {
      storage = "vm"
      image   = task.debian.volume
    }
    cloud_init {
      user        = "admin"
      ssh_keys    = [file("admin.pub")]
      nameservers = local.dns
    }
  }

  task "vm" "servers" {
    for_each = local.vms
    id       = each.value.id
    name     = each.key
    clone    = task.template.id
    full     = true # so that the template can be replaced
    pool     = task.production.id
    tags     = [each.value.role]
    cores    = 2
    memory   = each.value.memory
    disk "scsi0" { size = each.value.disk }
    nic "net0" {
      vlan     = local.guest_vlan
      firewall = true
      address  = "${cidrhost(local.guest_network, each.value.id)}/24"
      gateway  = cidrhost(local.guest_network, 1)
    }
  }

  task "firewall" "servers_rules" {
    for_each = local.vms
    guest    = each.value.id
    rule { group = "admin" }
    rule { group = each.value.role }
  }

  task "ha_resource" "restart_elsewhere" {
    resources = [for vm in local.vms : "vm:${vm.id}"]
    state     = "started"
  }

  # Keep the web servers on different nodes, so that one node failure does not stop both.
  task "ha_rule" "web-apart" {
    type      = "resource-affinity"
    affinity  = "negative"
    resources = [for vm in local.vms : "vm:${vm.id}" if vm.role == "web"]
  }

  task "backup_job" "nightly" {
    schedule      = "01:00"
    storage       = "pbs"
    all           = true # includes guests that are added manually
    prune_backups = "keep-daily=7,keep-weekly=4,keep-monthly=6"
    newest_within = "26h"
    on_stale      = "warn" # a failed backup must not block other changes
  }
}
