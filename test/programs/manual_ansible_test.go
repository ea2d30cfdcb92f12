package programs_test

import "github.com/pxrun/pxrun/lab"

const inRunbook = "runbook \"site\" {\ncluster = cluster.pve\n%s}\n"

var pve = cluster{name: "pve"}

// pveMixed has one node with the previous release of Proxmox VE and Debian.
var pveMixed = cluster{name: "pve", change: func(node *lab.HostSpec) {
	if node.Name == "pve2" {
		node.PVE = "8.4.21"
	}
}}

// ansibleExamples are those of docs/guides/from-ansible.md.
var ansibleExamples = []example{
	{
		head:  `task "package" "chrony"`,
		start: pve.start, site: inRunbook,
		prepare: "apt-get update",
		differ:  [3]string{"", "apt-get -y remove chrony", "apt-get -y purge chrony"},
		inspect: "dpkg-query -W -f '${Status}' chrony",
		want:    [3]string{"install ok installed", "install ok installed", "install ok installed"},
	},
	{
		head:  `task "file" "reports"`,
		start: pve.start, site: inRunbook,
		differ:  [3]string{"", "mkdir -m 750 /srv/reports", "mkdir -m 777 /srv/reports; touch /srv/reports/may"},
		inspect: "stat -c '%F %a' /srv/reports; ls /srv/reports",
		want:    [3]string{"directory 750", "directory 750", "directory 750 may"},
	},
	{
		head:  `task "file" "motd"`,
		start: pve.start, site: inRunbook,
		differ:  [3]string{"rm -f /etc/motd", "echo This is pve2 >/etc/motd", "echo This is pve2 >/etc/motd"},
		inspect: "cat /etc/motd",
		want:    [3]string{"This is pve1", "This is pve2", "This is pve3"},
	},
	{
		head:  `task "service" "cron"`,
		start: pve.start, site: inRunbook,
		prepare: notePID("cron"),
		differ:  [3]string{"", "systemctl stop cron", "systemctl disable cron"},
		inspect: "systemctl is-active cron; systemctl is-enabled cron; " + ifRestarted("cron"),
		want:    [3]string{"active enabled", "active enabled restarted", "active enabled"},
	},
	{
		head:  `task "file" "options"`,
		start: pve.start, site: inRunbook,
		prepare: notePID("cron"),
		differ:  [3]string{"rm -f /etc/default/cron", "echo EXTRA_OPTS=-n >/etc/default/cron", "echo EXTRA_OPTS= >/etc/default/cron"},
		inspect: "cat /etc/default/cron; " + ifRestarted("cron"),
		want:    [3]string{"EXTRA_OPTS=-n restarted", "EXTRA_OPTS=-n", "EXTRA_OPTS=-n restarted"},
	},
	{
		head:  `task "command" "stamp"`,
		start: pve.start, site: inRunbook,
		differ:  [3]string{"", "echo long ago >/srv/installed", "touch /srv/installed"},
		inspect: "sed 's/.*:.*/now/' /srv/installed",
		want:    [3]string{"now", "long ago", ""},
	},
	{
		head:  `task "command" "kernel"`,
		start: pveMixed.start, site: inRunbook,
		differ:  [3]string{"", "", "echo 5.15 >/srv/kernel"},
		inspect: `test "$(cat /srv/kernel)" = "$(uname -r)" && cut -d . -f 1,2 /srv/kernel`,
		want:    [3]string{"6.17", "6.8", "6.17"},
	},
	{
		head:  `task "file" "folders"`,
		start: pve.start, site: inRunbook,
		differ:  [3]string{"", "mkdir /srv/dump", "mkdir /srv/iso /srv/dump /srv/other"},
		inspect: "find /srv -mindepth 1 -type d | sort",
		want:    [3]string{"/srv/dump /srv/iso", "/srv/dump /srv/iso", "/srv/dump /srv/iso /srv/other"},
	},
	{
		head:  `task "file" "old"`,
		start: pveMixed.start, site: inRunbook,
		differ:  [3]string{"touch /srv/old", "touch /srv/old", ""},
		inspect: "ls /srv",
		want:    [3]string{"", "old", ""},
	},
	{
		head:  `rolling "proxies"`,
		start: pve.start, site: inRunbook,
		prepare: notePID("pveproxy"),
		differ:  [3]string{"", "systemctl stop pveproxy", "systemctl disable pveproxy"},
		inspect: "systemctl is-active pveproxy; " + ifRestarted("pveproxy"),
		want:    [3]string{"active restarted", "active restarted", "active restarted"},
	},
}
