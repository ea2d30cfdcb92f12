// Package topic groups the built-in modules for "pxrun modules" and for the index of the manual.
package topic

import (
	"slices"
	"strings"
)

// Steps is the title of the modules that few people use by themselves.
const Steps = "Steps of the built-in runbooks"

// topics have the most used modules first.
var topics = []struct{ title, modules string }{
	{"Guests", "vm container image pool migrate move_disk mapping_pci mapping_usb mapping_dir"},
	{"Cluster", "cluster_create node_join node_remove corosync_link qdevice datacenter api_object"},
	{"Network", "network firewall sdn_apply"},
	{"Storage and backups", "storage local_disk zfs_dataset multipath mount backup_job replication restore_drill"},
	{"Ceph", `ceph_init ceph_install ceph_mon ceph_mgr ceph_osd ceph_pool ceph_fs ceph_mds ceph_crush ceph_config
		ceph_flag ceph_mgr_module ceph_keys`},
	{"High availability", "ha_resource ha_rule ha_group watchdog fence_device failover_drill"},
	{"Users and certificates", "user user_group role acl api_token realm acme certificate"},
	{"Notifications and monitoring", "notification_target notification_matcher metric_server syslog"},
	{"Nodes and packages", "node_options time_sync kernel sysctl repository apt_repository package upgrade reboot"},
	{"Files, services and commands", "file template line service account command script lua"},
	{"Checks and waits", "health preflight network_check boot_ready assert gate wait_for pause"},
	{Steps, `packages_download upgrade_check drain handover node_healthy release guests_running
		major_check major_prepare major_download major_install ha_groups_save ha_migrated
		ceph_upgrade_packages ceph_upgrade_daemons ceph_upgrade_finish
		power_off power_on power_restore replacement ceph_node recovery`},
}

// Topic is a heading with the names of its modules.
type Topic struct {
	Title   string
	Modules []string
}

// Group sorts the names of modules into topics, and leaves out the topics that stay empty.
func Group(names []string) []Topic {
	var all []Topic
	rest := slices.Clone(names)
	for _, t := range topics {
		var found []string
		for name := range strings.FieldsSeq(t.modules) {
			if i := slices.Index(rest, name); i >= 0 {
				found, rest = append(found, name), slices.Delete(rest, i, i+1)
			}
		}
		all = append(all, Topic{t.title, found})
	}
	all = append(all, Topic{"Other modules", rest}) // a program may add some to pxrun's own
	return slices.DeleteFunc(all, func(t Topic) bool { return len(t.Modules) == 0 })
}
