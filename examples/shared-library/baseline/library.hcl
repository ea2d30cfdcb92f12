# A library with the common configuration of all company servers. It declares no hosts. Paths are relative to this folder.

locals {
  notice = "Local changes will be overwritten."
}

module "setting" {}

runbook "banner" {
  description = "Write the login banner"

  argument "owner" {
    type        = string
    description = "Who is responsible for the host"
  }

  task "template" "motd" {
    path   = "/etc/motd"
    source = "templates/banner.tmpl"
    vars   = { host = self.name, owner = arg.owner, notice = local.notice }
  }
}

runbook "server" {
  description = "Apply the baseline of every server"

  argument "owner" {
    type        = string
    description = "Who is responsible for the host"
  }
  argument "open_files" {
    default     = 1000000
    description = "The kernel's limit of open files"
  }

  task "gate" "free" { script = "gates/not_frozen.lua" }

  task "banner" "login" { owner = arg.owner }

  task "setting" "files" {
    key   = "fs.file-max"
    value = arg.open_files
  }
}
