runbook "guests" {
  cluster = cluster.prod

  task "image" "debian" {
    storage  = "shared"
    url      = "https://mirror.example.com/debian-13-genericcloud-amd64.qcow2"
    checksum = "sha256:9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"
  }

  task "vm" "web" {
    for_each = { for i in range(10) : "web${i}" => 101 + i }
    id       = each.value
    name     = each.key
    disk "scsi0" {
      storage = "shared"
      image   = task.debian.volume
      size    = "8G"
    }
    nic "net0" {
      address = "192.0.2.${each.value}/24"
      gateway = "192.0.2.1"
    }
    cloud_init {
      user     = "admin"
      ssh_keys = [file("admin.pub")]
    }
  }
}
