name         = "Box"
memory       = 512
swap         = 0
unprivileged = true
features = {
  keyctl  = "0"
  mount   = "nfs;cifs"
  nesting = "true"
}
nameservers = ["192.0.2.1", "192.0.2.2"]
lxc = {
  "lxc.idmap" = ["u 0 100000 1000", "g 0 100000 1000"]
}
options = {
  arch   = "amd64"
  dev0   = "/dev/dri/card0,gid=44"
  ostype = "alpine"
}
mount "mp0" {
  volume    = "/srv"
  path      = "/data"
  read_only = true
  backup    = false
}
mount "mp1" {
  storage = "a"
  size    = "1536M"
  path    = "/c"
  backup  = false
}
nic "net0" {
  bridge   = "vmbr0"
  mac      = "BC:24:11:BE:8A:A9"
  firewall = true
  address  = "192.0.2.60/24"
  gateway  = "192.0.2.1"
  address6 = "manual"
  name     = "eth0"
}
nic "net1" {
  bridge  = "vmbr1"
  mac     = "BC:24:11:BE:8A:AA"
  address = "dhcp"
  name    = "lan"
}
rootfs {
  storage = "a"
  options = {
    acl = "1"
  }
}
