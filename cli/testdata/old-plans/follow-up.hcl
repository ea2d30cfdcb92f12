# follow-up.plan was saved by pxrun at 7edd0827, from exactly these bytes and plan.key. Its path was made relative, and its
# checkout and review were removed. Do not edit or regenerate either file.

host "a" { address = "192.0.2.21" }
host "b" { address = "192.0.2.22" }

runbook "site" {
  hosts = [host.a, host.b]

  task "file" "options" {
    path    = "/etc/options"
    content = "new\n"
  }
  task "command" "reload" {
    run  = "touch /root/reloaded"
    when = task.options.changed
  }
  task "command" "read" {
    run       = "cat /etc/hostname"
    read_only = true
  }
  task "file" "name" {
    path    = "/root/name"
    content = task.read.stdout
  }
}
