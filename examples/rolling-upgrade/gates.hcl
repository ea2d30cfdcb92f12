# Before a node with a database member leaves service, and after any node is back, pxrun waits until the script confirms that all members are running.
# The members also stop one at a time, and stay apart. The gate applies in every runbook.
gate "database" {
  guests = tag("database")
  script = "gates/members_run.lua"
  within = "30m"
}
