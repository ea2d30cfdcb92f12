# Two nodes with shared NFS storage and a QDevice. The QDevice decides which node keeps quorum when the nodes lose contact.
#
#   pxrun plan check --lab
#   pxrun apply form --lab

cluster "pair" {
  node "left" {
    address = "192.0.2.21"
    links   = ["10.0.3.1"]
  }
  node "right" {
    address = "192.0.2.22"
    links   = ["10.0.3.2"]
  }
}

# Put the QDevice host in another room, so that it does not fail together with the nodes.
host "arbiter" { address = "192.0.2.50" }

host "nas" { address = "192.0.2.60" }

runbook "check" {
  description = "Check that the nodes can form a cluster"
  cluster     = cluster.pair

  task "preflight" "ready" {
    min_links = 1
  }

  task "network_check" "links" {
    duration = "5s"
  }
}

runbook "form" {
  description = "Create the cluster"
  cluster     = cluster.pair

  task "preflight" "ready" {}

  # A fresh installation uses the enterprise repositories, which need a subscription.
  task "repository" "packages" {
    hosts        = cluster.pair.nodes
    pve          = "no-subscription"
    ceph         = "no-subscription"
    ceph_release = "squid"
  }

  task "time_sync" "clocks" {
    hosts = cluster.pair.nodes
  }

  task "cluster_create" "form" {
    name = "pair"
  }

  task "node_join" "members" {
    nodes = cluster.pair.nodes
  }

  # With only two votes, the cluster loses quorum when one node fails. The QDevice adds a third vote.
  task "qdevice" "third_vote" {
    arbiter = host.arbiter
    ensure  = length(cluster.nodes) % 2 == 0 ? "present" : "absent" # no QDevice for an odd number of nodes
  }

  task "storage" "shared" {
    type    = "nfs"
    server  = host.nas.address
    export  = "/export/guests"
    content = ["images", "rootdir"]
    nodes   = cluster.pair.nodes
  }

  task "command" "arbiter" {
    hosts = host.arbiter
    run   = "logger 'the pair has formed'"
    when  = task.members.changed
  }
}

runbook "survivor" {
  description = "Remove the permanently lost right node, so that the left node continues alone"
  cluster     = cluster.pair

  task "node_remove" "lost" {
    node    = "right"
    confirm = "right"
    clean   = true
  }
}
