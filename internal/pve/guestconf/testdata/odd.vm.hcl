name        = "Web-1"
description = "Line 1: ü $${x} %%{y} \"z\"\n\n  [indented]"
tags        = ["Web", "a", "b"]
cores       = 4
memory      = 4096
startup = {
  order = 2
  up    = 30
}
sockets = 2
options = {
  agent     = "1,fstrim_cloned_disks=on"
  args      = "-cpu host,+x -smbios type=0"
  boot      = "cdn"
  bootdisk  = "virtio0"
  cpu       = "cputype=host,flags=+aes;-pcid"
  hostpci0  = "0000:01:00,pcie=1"
  ipconfig1 = "ip=dhcp,gw=192.0.2.1"
  ipconfig7 = "ip=dhcp"
}
uefi {
  storage     = "a"
  secure_boot = true
}
device "hostpci1" {
  mapping = "gpu"
  options = {
    pcie = "1"
  }
}
cdrom "ide2" {
  image = "none"
}
nic "net0" {
  bridge   = "vmbr0"
  mac      = "BC:24:11:25:8B:42"
  firewall = true
  mtu      = 1
  address  = "192.0.2.5/24"
  gateway  = "192.0.2.1"
  model    = "virtio"
  options = {
    trunks = "2;3"
  }
}
nic "net1" {
  mac   = "bc:24:11:aa:bb:0c"
  model = "e1000"
  options = {
    link_down = "on"
  }
}
disk "scsi1" {
  volume   = "/dev/disk/by-id/ata-X_1:2"
  discard  = false
  iothread = false
  backup   = false
  options = {
    serial = "007"
  }
}
disk "scsi10" {
  storage  = "b"
  size     = "10486K"
  discard  = false
  iothread = false
  options = {
    bps_rd_max_length = "3"
    mbps_rd           = "1.50"
  }
}
tpm {
  storage = "a"
  version = "v1.2"
}
disk "virtio0" {
  storage  = "a"
  size     = "1124M"
  discard  = true
  iothread = false
  cache    = "writeback"
}
device "virtiofs0" {
  mapping = "share"
  options = {
    cache = "always"
  }
}
cloud_init {
  user        = "ada"
  ssh_keys    = ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGx5F2EJj/RTrJSEKmBADmBpGC2B78FpsPVYuq25lPrJ ada@host one"]
  nameservers = ["192.0.2.1", "192.0.2.2"]
  snippets = {
    vendor = "nas:snippets/v.yaml"
  }
}
