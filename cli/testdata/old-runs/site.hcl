host "a" { address = "192.0.2.1" }

runbook "tasks" {
  hosts = [host.a]
  task "command" "version" {
    run       = "cat /root/version"
    read_only = true
  }
  task "command" "backup" { run = "echo backup >>/root/log" }
  task "command" "install" { run = "test -e /root/repaired && echo install ${trimspace(task.version.stdout)} >>/root/log" }
}
