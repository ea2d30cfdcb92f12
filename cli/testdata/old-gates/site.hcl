# The plan and the run in this folder were written by pxrun at 279f7cddc, from exactly these bytes, gate.lua and plan.key. Only the
# plan's paths were made relative. Do not edit or regenerate any of the files.

cluster "lab" {
  node "pve1" { address = "192.0.2.11" }
  node "pve2" { address = "192.0.2.12" }
  node "pve3" { address = "192.0.2.13" }
}

gate "db" {
  guests = tag("db")
  script = "gate.lua"
}

runbook "saved" {
  cluster = cluster.lab

  task "vm" "db1" {
    id      = 301
    cores   = 2
    restart = true
  }
}

runbook "unfinished" {
  cluster = cluster.lab

  task "command" "ready" {
    hosts = ["pve1"]
    run   = "test -e /root/ready"
  }

  task "vm" "db2" {
    id      = 302
    cores   = 2
    restart = true
  }
}
