runbook "guests" {
  description = "A container, a VM, and their backups"
  cluster     = cluster.home

  task "image" "container_image" {
    storage  = "nas"
    url      = "http://download.proxmox.com/images/system/debian-13-standard_13.1-2_amd64.tar.zst"
    checksum = "sha512:5aec4ab2ac5c16c7c8ecb87bfeeb10213abe96db6b85e2463585cea492fc861d7c390b3f9c95629bf690b95e9dfe1037207fc69c0912429605f208d5cb2621f8"
  }

  task "container" "dns" {
    id       = 200
    image    = task.container_image.volume
    ssh_keys = [file("admin.pub")]
    on_boot  = true
    startup  = { order = 1 } # starts first, because the other guests need DNS
    rootfs {
      storage = "ssd"
      size    = "4G"
    }
    nic "net0" {
      address = "${cidrhost(local.lan, 53)}/24"
      gateway = local.router
    }
  }

  task "image" "cloud_image" {
    storage  = "nas"
    url      = "https://cloud.debian.org/images/cloud/trixie/20251117-2299/debian-13-genericcloud-amd64-20251117-2299.qcow2"
    checksum = "sha512:e5563c7bb388eebf7df385e99ee36c83cd16ba8fad4bd07f4c3fd725a6f1cf1cb9f54c6673d4274a856974327a5007a69ff24d44f9b21f7f920e1938a19edf7e"
  }

  task "vm" "apps" {
    id      = 201
    cpu     = "host" # this VM never migrates, so it can use all CPU features
    cores   = 2
    memory  = "4G"
    on_boot = true
    disk "scsi0" {
      storage = "ssd"
      image   = task.cloud_image.volume
      size    = "32G"
    }
    nic "net0" { address = "dhcp" }
    cloud_init {
      user     = "admin"
      ssh_keys = [file("admin.pub")]
    }
  }

  task "backup_job" "nightly" {
    schedule      = "02:00"
    storage       = "nas"
    all           = true # includes guests that you add manually
    compress      = "zstd"
    repeat_missed = true
    prune_backups = "keep-daily=7,keep-weekly=4"
  }
}
