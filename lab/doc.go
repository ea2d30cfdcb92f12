// Package lab is a simulated Proxmox site: machines (package machine) with what Proxmox adds (package cluster), joined
// by a network, each behind a real SSH server on a loopback port, on a clock that can run faster than time, with faults
// that can be planned. Lab is the main type; an Access is what another process needs to reach a running lab.
//
// The lab knows nothing of pxrun: it imports none of its packages, so that the two cannot share their mistakes.
//
// docs/guides/lab.md says what users can rely on. Go tests can also add disks and LUNs (HostSpec.Disks) and count the cost of
// calls (Lab.PerlStarts, Lab.APIRequests). These quirks of real nodes are modelled on purpose:
//
//   - pveproxy shows the certificate that it read at its start. While it is down, other nodes answer for it with 595.
//   - A leftover QDevice certificate store fails a new setup, or leaves a daemon that the arbiter rejects.
//   - ifreload gives no running bond its first primary. Corosync's latency stays high for a while after a link was down.
//   - Only a rule for outgoing packets cuts a corosync link.
//   - Timestamps in the HA status files are as old as on real nodes, even in a fast lab.
//   - From 8 to 9, apt replaces libraries by their t64 twins and removes one automatic package, libc6 and lvm.conf ask
//     questions, os-release changes when base-files is unpacked, chrony stays down until the boot, and pve-manager
//     enables pve-enterprise.sources. test/e2e/major_test.go compares the resolver with apt's.
package lab
