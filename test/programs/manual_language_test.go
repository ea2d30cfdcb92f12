package programs_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

var installNginx = `printf '[Service]\nExecStart=/usr/sbin/nginx\n' >/etc/systemd/system/nginx.service
printf '#!/bin/sh\necho "$*" >>/root/calls\ntest ! -e /root/broken\n' >/usr/sbin/nginx
chmod 755 /usr/sbin/nginx
: >/root/calls
systemctl daemon-reload
systemctl start nginx
` + notePID("nginx")

// outdated is the cluster lab with some guests, and with an update for each node.
func outdated(guests map[string][]guest.Spec) cluster {
	return cluster{name: "lab", guests: guests, change: func(node *lab.HostSpec) { node.Updates = []string{"pve-manager=9.1.9"} }}
}

const (
	refresh        = "apt-get update"
	upgrade        = "apt-get -y dist-upgrade"
	managerVersion = "dpkg-query -W -f '${Version} ' pve-manager"
)

var (
	withContainer = outdated(map[string][]guest.Spec{
		"pve1": {{ID: 200, Type: "lxc", Running: true, Disks: []guest.Disk{{Storage: "local-lvm", SizeGiB: 1}}}},
	})
	withDatabase = outdated(map[string][]guest.Spec{"pve3": {{ID: 101, Running: true, Tags: []string{"postgres"}}}})
)

// inventoryHosts are the two hosts that the example of an inventory declares, and one that the test adds.
func inventoryHosts(t *testing.T) (*site, []string, string) {
	t.Helper()
	hosts := []lab.HostSpec{
		{Name: "pve1", Address: "192.0.2.11", PVE: "9.1.8", Links: []string{"10.0.1.1", "10.0.2.1"}},
		{Name: "web1", Address: "198.51.100.21"},
		{Name: "other", Address: "198.51.100.22"},
	}
	return newSite(t, hosts), namesOf(hosts), hostBlocks("host", hosts[2:])
}

// guestHosts are three VMs with the user admin. The example of a group has two of them.
func guestHosts(t *testing.T) (*site, []string, string) {
	t.Helper()
	c := cluster{name: "lab", guests: map[string][]guest.Spec{}}
	for i := 1; i <= 3; i++ {
		name := fmt.Sprint("vm", i)
		c.others = append(c.others, lab.HostSpec{Name: name, Address: fmt.Sprint("192.0.2.5", i), Guest: 100 + i, Users: []lab.UserSpec{{Name: "admin"}}})
		c.guests[fmt.Sprint("pve", i)] = []guest.Spec{{
			ID: 100 + i, Name: name, Running: true, System: name,
			Options: map[string]string{"agent": "1", "net0": fmt.Sprintf("virtio=BC:24:11:00:00:%02d,bridge=vmbr0", i)},
		}}
	}
	s, _, inventory := c.start(t)
	require.NoError(t, s.lab.Clock().Sleep(t.Context(), 2*time.Minute)) // the guests boot
	return s, namesOf(c.others), inventory
}

// languageExamples are those of docs/reference/language.md.
var languageExamples = []example{
	{
		head:    `runbook "reload"`,
		start:   webHosts,
		prepare: installNginx,
		differ:  [3]string{1: "touch /root/broken"},
		inspect: "grep -c reload /root/calls; ls /run | grep reloading; " + ifRestarted("nginx"),
		want:    [3]string{"1", "1 restarted", "0"},
	},
	{
		head:  `pxrun`,
		start: inventoryHosts,
		site: `%s
runbook "site" {
  hosts = ["all"]
  task "file" "vars" {
    path    = "/srv/vars"
    content = jsonencode(self.vars)
  }
}`,
		inspect: "cat /srv/vars",
		want:    [3]string{`{"site":"a"}`, `{"port":8080}`, `{}`},
	},
	{
		head:  `group "vms"`,
		start: guestHosts,
		site: `%s
runbook "site" {
  hosts = group.vms
  task "file" "name" {
    path    = "/tmp/name"
    content = self.name
  }
}`,
		differ:  [3]string{"", "echo old >/tmp/name; chown admin:admin /tmp/name", "echo old >/tmp/name"},
		inspect: "stat -c %U /tmp/name; cat /tmp/name",
		want:    [3]string{"admin vm1", "admin vm2", "root old"},
	},
	{
		head:    `group "web_vms"`,
		start:   taggedGuests,
		site:    "%s" + strings.Replace(onWebGroup, "group.web", "group.web_vms", 1),
		inspect: "cat /tmp/names 2>/dev/null",
		want:    [3]string{"vm1", "vm2", ""},
	},
	{
		head:  `variable "motd"`,
		start: webHosts,
		site: `%s
runbook "site" {
  hosts = group.web
  task "file" "values" {
    path    = "/srv/values"
    content = "${local.greeting} ${secret.token}"
  }
}`,
		args:    []string{"--var", "motd=Hello"},
		differ:  [3]string{"", "echo old >/srv/values; chmod 600 /srv/values", "printf 'Hello! " + webToken + "' >/srv/values"},
		inspect: "cat /srv/values",
		want:    [3]string{"Hello! " + webToken, "Hello! " + webToken, "Hello! " + webToken},
	},
	{
		head:    `runbook "site"`,
		start:   webHosts,
		site:    "locals { greeting = \"Welcome!\" }\n%s",
		prepare: installNginx,
		differ:  [3]string{"rm -f /etc/motd", "echo 'Welcome! This is web2' >/etc/motd", "echo old >/etc/motd"},
		inspect: "cat /etc/motd; " + ifRestarted("nginx"),
		want:    [3]string{"Welcome! This is web1 restarted", "Welcome! This is web2", "Welcome! This is web3 restarted"},
	},
	{
		head:    `runbook "rotate"`,
		start:   webHosts,
		differ:  [3]string{"echo old | tee /root/app.key /etc/app.key", "echo older | tee /root/app.key /etc/app.key", ""},
		inspect: `stat -c '%a %s' /etc/app.key; test "$(cat /root/app.key 2>&1)" = "$(cat /etc/app.key)" && echo source`,
		want:    [3]string{"600 36 source", "600 36", "600 36"},
		shared:  "cat /etc/app.key",
	},
	{
		head:    `runbook "apps"`,
		start:   webHosts,
		prepare: "mkdir -p /srv/apps",
		differ:  [3]string{"mkdir /srv/apps/a /srv/apps/b", "mkdir /srv/apps/c", ""},
		inspect: "cat /srv/apps/*/OWNER 2>/dev/null",
		want:    [3]string{"web1 web1", "web2", ""},
	},
	{
		head:    `runbook "migrate"`,
		start:   webHosts,
		prepare: "echo 'echo ran >>/srv/log' >/srv/migrate.sh",
		differ:  [3]string{"", "echo 'exit 1' >>/srv/migrate.sh", "echo 'echo up to date' >>/srv/migrate.sh"},
		inspect: "cat /srv/log",
		want:    [3]string{"ran", "ran", "ran"},
	},
	{
		head: `runbook "database"`,
		start: cluster{name: "lab", guests: map[string][]guest.Spec{
			"pve1": {{ID: 100, Disks: []guest.Disk{{Storage: "local-lvm", SizeGiB: 4}}}},
			"pve2": {{ID: 101, Name: "db", Disks: []guest.Disk{{Storage: "local-lvm", SizeGiB: 8}}}},
		}}.start,
		inspect: "cat /etc/pve/qemu-server/*.conf 2>/dev/null | grep -o 'size=.*'",
		want:    [3]string{"size=4G", "size=32G size=200G", ""},
	},
	{
		head:    `runbook "restart"`,
		start:   webHosts,
		prepare: installNginx,
		differ:  [3]string{"", "touch /root/broken", ""},
		fails:   true,
		inspect: "cat /root/calls",
		want:    [3]string{"-s reload", "-s reload", ""},
	},
	{
		head:    `runbook "weekly"`,
		start:   outdated(nil).start,
		args:    []string{"weekly", "--arg", "reboot=always"},
		prepare: refresh + "; touch /run/same-boot",
		differ:  [3]string{"", upgrade, ""},
		inspect: managerVersion + "; test -e /run/same-boot || echo rebooted",
		want:    [3]string{"9.1.9 rebooted", "9.1.9 rebooted", "9.1.9 rebooted"},
	},
	{
		head:    `defaults "rolling_upgrade"`,
		about:   "a container restarts",
		start:   withContainer.start,
		args:    []string{"rolling_upgrade", "--arg", "reboot=always"},
		prepare: refresh,
		differ:  [3]string{"", upgrade, ""},
		inspect: managerVersion + "; pvesh get /cluster/resources --type vm --output-format json | grep -o running",
		want:    [3]string{"9.1.9 running", "9.1.9 running", "9.1.9 running"},
	},
	{
		head:    `defaults "rolling_upgrade"`,
		about:   "as a comment",
		start:   withContainer.start,
		site:    "/*%s*/",
		args:    []string{"rolling_upgrade", "--arg", "reboot=always"},
		prepare: refresh,
		differ:  [3]string{"", upgrade, ""},
		fails:   true,
		inspect: managerVersion,
		want:    [3]string{"9.1.8", "9.1.9", "9.1.8"},
	},
	{
		head:    `hook "rolling_upgrade" "before_drain"`,
		about:   "an idle node has no hook",
		start:   outdated(nil).start,
		args:    []string{"rolling_upgrade"},
		prepare: refresh,
		differ:  [3]string{"", upgrade + "; touch /run/replica-behind", ""},
		inspect: managerVersion,
		want:    [3]string{"9.1.9", "9.1.9", "9.1.9"},
	},
	{
		head:    `hook "rolling_upgrade" "before_drain"`,
		about:   "it stops the upgrade",
		start:   outdated(nil).start,
		args:    []string{"rolling_upgrade"},
		prepare: refresh,
		differ:  [3]string{"touch /run/replica-behind", upgrade, "touch /run/replica-behind"},
		fails:   true,
		inspect: managerVersion,
		want:    [3]string{"9.1.8", "9.1.9", "9.1.8"},
	},
	{
		head:    `runbook "read_version"`,
		start:   webHosts,
		args:    []string{"publish_version"},
		prepare: "mkdir -p /srv; echo 1 >/srv/version",
		differ:  [3]string{"", "echo 2 >/srv/version", ""},
		inspect: "cat /etc/motd",
		want:    [3]string{"Version 1", "Version 2", "Version 1"},
	},
	{
		head:  `runbook "restart_web"`,
		start: webHosts,
		files: map[string]string{
			"gates/quiet.lua":           `pass()`,
			"hooks/out_of_rotation.lua": `self:run("echo out >>/root/calls; test ! -e /root/broken")`,
			"hooks/into_rotation.lua":   `self:run("echo in >>/root/calls")`,
		},
		prepare: installNginx,
		differ:  [3]string{"", "touch /root/broken", "systemctl stop nginx"},
		fails:   true,
		inspect: "cat /root/calls; " + ifRestarted("nginx"),
		want:    [3]string{"out in restarted", "out", "out in restarted"},
	},
	{
		head:    `gate "pg"`,
		about:   "open",
		start:   withDatabase.start,
		files:   map[string]string{"gates/replicas_caught_up.lua": `pass()`},
		args:    []string{"rolling_upgrade"},
		prepare: refresh,
		differ:  [3]string{"", upgrade, ""},
		inspect: managerVersion,
		want:    [3]string{"9.1.9", "9.1.9", "9.1.9"},
	},
	{
		head:    `gate "pg"`,
		about:   "closed",
		start:   withDatabase.start,
		files:   map[string]string{"gates/replicas_caught_up.lua": `fail("a replica is behind")`},
		args:    []string{"rolling_upgrade"},
		prepare: refresh,
		differ:  [3]string{upgrade, upgrade, ""},
		fails:   true,
		inspect: managerVersion,
		want:    [3]string{"9.1.9", "9.1.9", "9.1.8"},
	},
}
