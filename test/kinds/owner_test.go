package kinds_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// terse writes the tasks ta, tb, … of texts that begin with a module's name. A semicolon ends a line.
func terse(texts ...string) string {
	var all strings.Builder
	for i, text := range texts {
		module, body, _ := strings.Cut(text, " ")
		fmt.Fprintf(&all, "task %q \"t%c\" {\n%s\n}\n", module, 'a'+i, strings.ReplaceAll(body, "; ", "\n"))
	}
	return all.String()
}

// flat undoes the wrapping of lines.
func flat(out string) string { return strings.Join(strings.Fields(out), " ") }

func (s *site) planOf(tasks string) (int, string) {
	s.declare(tasks)
	code, out := s.run("plan", "site", "-i", s.dir)
	return code, flat(out)
}

const (
	two     = "for_each = [1, 2]; "
	scratch = `mount path = "/mnt/y"; source = "tmpfs"; type = "tmpfs"`
)

func TestTasksThatWantDifferentValuesAreRefusedWithBothPlaces(t *testing.T) {
	t.Parallel()
	const (
		motd    = `file path = "/etc/motd"; content = "a=1\n"`
		stopped = `vm id = 210; state = "stopped"; memory = 256; pool = "p"; nic "net0" { vlan = 5 }`
		config  = `api_object path = "/nodes/pve1/qemu/210/config"; values = `

		followUp = `command run = "true"; when = task.ta.changed`
	)
	cases := map[string]string{
		"firewall of the cluster":       terse(`firewall ` + two + `rule {; action = "accept"; protocol = "tcp"; ports = [each.value]; }`),
		"firewall of node pve1":         terse(`firewall node = "pve1"`, `firewall node = "pve1"; enabled = false`),
		"aliases/office":                terse(`firewall enabled = false`, `api_object path = "/cluster/firewall/aliases/office"; key = "name"`),
		`state = "running"`:             terse(stopped, `ha_resource resources = ["vm:210"]; state = "started"`),
		`requires state = "stopped"`:    terse(motd, stopped, followUp, `ha_resource resources = ["vm:210"]; state = "started"`),
		`memory = "512"`:                terse(stopped, config+`{ memory = 512 }`),
		`net0 (tag) = "5"`:              terse(stopped, config+`{ net0 = "virtio,bridge=vmbr0" }`),
		`pool = "q"`:                    terse(stopped, `pool id = "q"; guests = [210]`),
		`vms = "100"`:                   terse(`pool id = "p"; guests = [100]`, stopped),
		"the datacenter task before":    terse(`vm id = 210; tags = ["web", "db"]`, `datacenter tag_style = { ordering = "config" }`),
		"tag-style (case-sensitive)":    terse(`vm id = 210; tags = ["Web"]`, `datacenter tag_style = { case-sensitive = 1 }`),
		"user ann@pve":                  terse(`user ` + two + `id = "ann@pve"; comment = "c${each.value}"`),
		"/cluster/backup/j":             terse(`backup_job id = "j"; schedule = "1:00"; storage = "local"; all = true`, `api_object path = "/cluster/backup/j"; values = { schedule = "2:00" }`),
		"/storage/local":                terse(`storage id = "local"; type = "dir"; path = "/var/lib/vz"; content = ["iso"]`, `api_object path = "/storage/local"; values = { content = "backup" }`),
		"ha (shutdown_policy)":          terse(`datacenter ha = { shutdown_policy = "migrate" }`, `api_object path = "/cluster/options"; values = { ha = "shutdown_policy=freeze" }`),
		`timezone = "UTC"`:              terse(`node_options timezone = "Europe/Berlin"`, `api_object path = "/nodes/pve1/time"; values = { timezone = "UTC" }`),
		"HA rule near":                  terse(`ha_rule ` + two + `name = "near"; type = "node-affinity"; resources = ["vm:100"]; nodes = { pve1 = each.value }`),
		`content (a line) = "b"`:        terse(motd, `line path = "/etc/motd"; line = "b"`),
		`(a line) = "a=2"`:              terse(`line ` + two + `path = "/etc/hosts"; match = "^a="; line = "a=${each.value}"`),
		"block m":                       terse(`line ` + two + `path = "/etc/hosts"; marker = "m"; block = "# ${each.value}"`),
		"for pve2":                      terse(`file path = "/etc/pve/notes"; content = self.name`),
		"vm.swappiness":                 terse(`sysctl ` + two + `values = { "vm.swappiness" = each.value }`),
		"package chrony":                terse(`package names = ["chrony"]; state = "absent"`, `time_sync servers = ["192.0.2.1"]`),
		"unit cron.service":             "parallel {\n" + terse(`service name = "cron"; state = "stopped"`, `service name = "cron.service"; state = "started"`) + "}",
		"interface vmbr7":               terse(`network ` + two + `bridge "vmbr7" { mtu = 1400 + each.value }`),
		`vlan_aware = "true"`:           terse(`network ` + two + `bridge "vmbr7" { vlan_aware = each.value == 1 }`),
		"argument iommu":                terse(`kernel ` + two + `arguments = ["iommu=${each.value}"]`),
		"multipath":                     terse(`multipath ` + two + `wwids = ["36001405a1b2c3d4e5f60718293a4b5c${each.value}d"]`),
		"requires its own content task": terse(`file path = "/etc/fstab"; content = "# none\n"`, scratch),
		"size=1M":                       terse(`line path = "/etc/fstab"; line = "tmpfs /mnt/y tmpfs size=1M 0 0"`, scratch),
		"requires no content (a line)":  terse(scratch, `line path = "/etc/fstab"; match = "/mnt/y"; ensure = "absent"`),
		"account ops":                   terse(`account ` + two + `name = "ops"; sudo = each.value == 1`),
	}
	places := regexp.MustCompile(`task \S+ \(\S*site\.hcl:\d+\) requires .* task \S+ \(\S*site\.hcl:\d+\) requires `)
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		for want, tasks := range cases {
			code, out := s.planOf(tasks)
			assert.Equal(t, engine.ExitRefused, code, out)
			assert.Regexp(t, places, out)
			assert.Contains(t, out, want)
		}
	})
}

func TestTasksThatAgreeShareAnObjectInSilence(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		code, out := s.planOf(terse(
			`file path = "/etc/motd"; content = "a=1\n"`, `line path = "/etc/motd"; match = "^a="; line = "a=1"`,
			`line path = "/etc/motd"; match = "^$"; ensure = "absent"`,
			`file path = "/etc/own"; content = self.name; owner = "root"`, `file path = "/etc/own"; mode = "0600"; owner = "0"`,
			`kernel zfs_arc_max = "1G"`, `kernel zfs_arc_max = "1024M"`,
			`network bridge "vmbr7" {; vlan_aware = true; vlans = ["2-3"]; }`,
			`network bridge "vmbr7" {; vlan_aware = true; vlans = ["3", "2"]; }`,
			`line path = "/etc/fstab"; line = "tmpfs  /mnt/y  tmpfs  nofail  0 0"`, scratch,
			`line path = "/etc/fstab"; match = "/mnt/old"; ensure = "absent"`, `mount path = "/mnt/z"; source = "tmpfs"; type = "tmpfs"`,
			`line `+two+`path = "/etc/hosts"; line = "# ${each.value}"`,
			`sysctl for_each = ["vm.swappiness", "net.ipv4.ip_forward"]; values = { (each.value) = 1 }`,
			`storage id = "local"; type = "dir"; path = "/var/lib/vz"; content = ["iso", "backup"]`,
			`api_object path = "/storage/local"; values = { content = "backup,iso" }`,
			`datacenter migration = { type = "secure" }`, `api_object path = "/cluster/options"; values = { migration = "secure" }`,
			`vm id = 210; state = "running"`, `ha_resource resources = ["vm:210"]; state = "started"`,
		))
		require.Zero(t, code, out)
		require.NotRegexp(t, "overrides|the same", out)
	})
}

func TestTheStyleOfTagsMayComeFirstOrLeaveThemAsTheyAre(t *testing.T) {
	t.Parallel()
	const tagged = `vm id = 210; state = "stopped"; tags = ["web", "db"]`
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		code, out := s.planOf(terse(tagged, `datacenter tag_style = { ordering = "alphabetical", case-sensitive = 1 }`))
		require.Zero(t, code, out)
		s.declare(terse(`datacenter tag_style = { ordering = "config" }`, tagged))
		s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir)
		require.Contains(t, s.shell("qm config 210"), "tags: web;db")
		s.expect(0, "plan", "site", "--detailed-exitcode", "-i", s.dir)
	})
}

func TestAValueCanBeSetForAWhile(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		s.write("job.tpl", "job\n")
		s.declare(terse(
			`service name = "cron"; state = "stopped"`, `template path = "/root/job"; source = "job.tpl"`,
			`command run = "cp /root/job /root/done && systemctl is-active cron >>/root/done || true"`,
			`file path = "/root/job"; state = "absent"`, `service name = "cron"; state = "started"`,
		))
		out := flat(s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir))
		require.Regexp(t, `state = "started" overrides state = "stopped" of task \S*ta \(\S*site.hcl:\d+\)`, out)
		require.Equal(t, "job inactive active", flat(s.shell("cat /root/done && ! test -e /root/job && systemctl is-active cron")))
	})
}

func TestAFollowUpOfTheFirstValueIsWorkThatNeedsIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		code, out := s.planOf(terse(
			`vm id = 210; state = "stopped"`, `command run = "true"; when = task.ta.changed`,
			`ha_resource resources = ["vm:210"]; state = "started"`,
		))
		require.Zero(t, code, out)
		require.Contains(t, out, `overrides state = "stopped"`)
	})
}

func TestThePlanNamesTheOriginalOfATwin(t *testing.T) {
	t.Parallel()
	const (
		nic    = `nic "net0" {; mac = "BC:24:11:00:00:AA"; address = "203.0.113.10/24"; }`
		job    = `backup_job storage = "local"; `
		folder = `storage type = "dir"; `
		metric = `metric_server type = "graphite"; server = "192.0.2.50"; port = 2003`
	)
	old := []string{
		`vm id = 210; name = "db"; state = "stopped"; disk "scsi0" {; storage = "local-lvm"; size = "1G"; }; ` + nic,
		job + `id = "old"; schedule = "01:00"; guests = [100, 101]`, metric + `; name = "old"`,
	}
	renamed := job + `schedule = "1:00"; guests = [101, 100]`
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		s.declare(terse(old...))
		s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir)
		for tasks, want := range map[string]string{
			terse(`vm id = 211; name = "DB"`): `vm 211 \(DB\) gets the same name as vm 210 \(db\), which already exists`,
			terse(strings.NewReplacer("210", "211", "db", "db2", "AA", "aa", "/24", "/25").Replace(old[0])): `address 203.0.113.10 and MAC address BC:24:11:00:00:AA as vm 210`,
			terse(strings.NewReplacer("210", "211", "203.0.113.10", "192.0.2.12").Replace(old[0])):          `address 192.0.2.12 as node pve2`,
			terse(`vm ` + two + `id = 300 + each.value; name = "web"`):                                      `vm 302 \(web\) gets the same name as vm 301 \(web\) of task \S+ \(\S*site.hcl:`,
			terse(renamed):                          `same schedule and guests as backup job old`,
			terse(metric):                           `same destination as metric server old`,
			terse(folder + `path = "/var/lib/vz/"`): `same location as storage local`,
			terse(`storage ` + two + `id = "nas${each.value}"; type = "nfs"; server = "192.0.2.50"; export = "/x"`): `nas2 gets the same export as storage nas1`,

			terse(old...): "",
			terse(renamed, `backup_job id = "old"; ensure = "absent"`):                                   "",
			terse(renamed, job+`id = "old"; schedule = "2:00"; guests = [100, 101]`):                     "",
			terse(`vm id = 211; name = "db"`, `vm id = 210; name = "was"; rename_from = "db"`):           "",
			terse(folder + two + `id = "d${each.value}"; path = "/srv/d"; nodes = ["pve${each.value}"]`): "",
		} {
			code, out := s.planOf(tasks)
			assert.Zero(t, code, out)
			if want == "" {
				assert.NotContains(t, out, "gets the same")
			} else {
				assert.Regexp(t, want, out)
			}
		}
	})
}

func TestASiteLeavesAloneWhatAProcedureHolds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		apply := func() string { return flat(s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir)) }
		s.declare(terse(
			`vm id = 210; node = "pve1"; state = "running"; on_boot = true`,
			`vm id = 211; node = "pve1"`, `ha_resource resources = ["vm:211"]; state = "ignored"`,
			`ha_rule name = "near"; type = "node-affinity"; resources = ["vm:211"]; nodes = { pve1 = 1, pve2 = 1 }`,
		))
		apply()
		const seen = `qm status 210; qm config 210 | grep -c 'onboot: 1' || true; grep -c pve2 /etc/pve/ha/rules.cfg || true`
		for _, c := range []struct{ file, record, touch, says, left string }{
			{
				power.File, "5 stopped pve1 open\n5 onboot vm:210 open\n", "qm stop 210; qm set 210 --onboot 0",
				"(start it with pxrun apply cluster_start", "status: stopped 0 1",
			},
			{
				drainrecord.File, `{"run":"r1","node":"pve1","onboot_off":["vm:210"]}`, "qm stop 210; qm set 210 --onboot 0",
				"run r1 has taken pve1 out of service", "status: stopped 0 1",
			},
			{
				"/etc/pve/priv/pxrun-replace-pve2.json", `{"format":1,"ha_entries":{"node-affinity/near":"pve2:1"}}`,
				"ha-manager rules set node-affinity near --nodes pve1:1", "the replacement of pve2 is not finished", "status: running 1 0",
			},
		} {
			s.shell(fmt.Sprintf("mkdir -p /var/lib/pxrun; echo '%s' >%s; %s", c.record, c.file, c.touch))
			require.Contains(t, apply(), c.says)
			require.Equal(t, c.left, flat(s.shell(seen)))
			require.Contains(t, flat(s.expect(engine.ExitChanges, "drift", "site", "-i", s.dir)), c.says)
			s.shell("rm " + c.file)
			apply()
			require.Equal(t, "status: running 1 1", flat(s.shell(seen)))
		}
	})
}
