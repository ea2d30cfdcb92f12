# Before work on a node with a database member, pxrun waits until the script confirms that all members are running. The script runs again after
# the work. The gate applies automatically to every rolling block over the nodes, including the built-in upgrade.
gate "database" {
  guests = tag("database")
  script = "gates/members_run.lua"
  within = "30m"
}
