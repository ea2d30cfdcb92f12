package kinds_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/test/internal/restarting"
	"github.com/stretchr/testify/assert"
)

// withoutRestartRow lists the modules that stop or start guests, by the reason why they are not in restarting.Modules.
var withoutRestartRow = map[string]string{
	"it stops guests with their node, and gateRows has its runbooks": "drain reboot release old_code_restart",
	"it stops all guests at once, and asks the gates itself":         "power_off",
	"it must be able to cut the power of a failed node":              "fence_device",
	"it stops only the copies that it has restored":                  "recovery restore_drill",
	"it needs guests with packages, so test/night closes its gate":   "guest_upgrade",
	"it only starts guests":                                          "power_on power_restore",
	"it runs the user's commands, whose effects are unknown":         "command script",
	"it refuses to stop what guests need, or stops them for good":    "service ceph_flag",
	"HA restarts guests later, when their load changes":              "datacenter",
}

// restartsNoGuest has all other modules. A new module adds itself in its own test file.
var restartsNoGuest = strings.Fields(`access_complete account accounts_complete acl acme api_token apt_repository assert backup_job boot_ready
	ceph_config ceph_crush ceph_fs ceph_init ceph_install ceph_keys ceph_mds ceph_mgr ceph_mgr_module ceph_mon ceph_node ceph_osd
	ceph_pool ceph_restart ceph_upgrade_daemons ceph_upgrade_finish ceph_upgrade_packages certificate cluster_create corosync_link
	debug downgrade file firewall gate guests_running ha_groups_save ha_migrated handover health host_upgrade image kernel line local_disk
	major_check major_download major_install major_prepare mapping_dir mapping_pci mapping_usb metric_server mount multipath network
	network_check node_healthy node_join node_options node_remove notification_matcher notification_target old_code package
	packages_download pause pool preflight qdevice realm replacement replication repository role sdn_apply storage sysctl syslog
	template time_sync upgrade upgrade_check user user_group wait_for watchdog zfs_dataset`)

func TestEachModuleObeysTheGatesOrIsExempt(t *testing.T) {
	exempt := strings.Fields(strings.Join(slices.Collect(maps.Values(withoutRestartRow)), " "))
	assert.ElementsMatch(t, builtIn.Names(), slices.Concat(restarting.Modules, exempt, restartsNoGuest),
		"each module belongs in one of restarting.Modules, withoutRestartRow and restartsNoGuest")
}
