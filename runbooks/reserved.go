package runbooks

import (
	"slices"
	"strings"
)

// reservedNames are the built-in modules and runbooks of release fe67627, which a site cannot redefine. The list must
// never grow: existing sites may already use the name of a newer built-in for their own runbook or module.
var reservedNames = strings.Fields(`
	assert backup_job boot_ready ceph_crush ceph_flag ceph_fs ceph_init ceph_install ceph_keys ceph_mds ceph_mgr
	ceph_mon ceph_osd ceph_pool ceph_upgrade_daemons ceph_upgrade_finish ceph_upgrade_packages cluster_create command
	corosync_link datacenter drain failover_drill fence_device file gate guests_running ha_group ha_groups_save
	ha_migrated ha_resource ha_rule handover health lua major_check major_download major_install major_prepare migrate
	move_disk network_check node_healthy node_join node_remove package packages_download pause preflight qdevice
	reboot release replication repository script service storage template time_sync upgrade upgrade_check wait_for
	watchdog

	ceph_upgrade health_check maintenance major_upgrade release_nodes rolling_upgrade
`)

func isReserved(name string) bool { return slices.Contains(reservedNames, name) }
