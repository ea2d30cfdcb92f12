# A node with a database member waits until the script confirms that the others can do without it. The script runs again when the node
# is back. The gate applies to every rolling block that goes over the nodes, the built-in one too; nothing else has to name it.
gate "database" {
  guests = tag("database")
  script = "gates/members_run.lua"
  within = "30m"
}
