# Patches the guests with the tag "patch" every Sunday. A notify block of the site gets the summary.
schedule "patch_guests" {
  runbook   = runbook.guest_upgrade
  arguments = { tags = ["patch"] }
  cron      = "0 3 * * 0"
  timezone  = "UTC"
}
