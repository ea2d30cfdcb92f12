# Each cluster has its own vars. The baseline and the schedule read them as cluster.vars.

cluster "staging" {
  vars = { timezone = "Europe/Berlin", window = "4h" }

  node "stg1" { address = "192.0.2.111" }
  node "stg2" { address = "192.0.2.112" }
  node "stg3" { address = "192.0.2.113" }
}

cluster "berlin" {
  vars = { timezone = "Europe/Berlin", window = "3h" }

  node "ber1" { address = "192.0.2.121" }
  node "ber2" { address = "192.0.2.122" }
  node "ber3" { address = "192.0.2.123" }
}

cluster "tokyo" {
  vars = { timezone = "Asia/Tokyo", window = "3h" }

  node "tyo1" { address = "192.0.2.131" }
  node "tyo2" { address = "192.0.2.132" }
  node "tyo3" { address = "192.0.2.133" }
}

cluster "toronto" {
  vars = { timezone = "America/Toronto", window = "4h" }

  node "tor1" { address = "192.0.2.141" }
  node "tor2" { address = "192.0.2.142" }
  node "tor3" { address = "192.0.2.143" }
}
