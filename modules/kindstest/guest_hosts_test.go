package kindstest_test

import (
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

const newGuestsAsHosts = `
task "vm" "template" {
  id       = 9000
  template = true
  agent    = true
  disk "scsi0" {
    storage = "local-lvm"
    size    = "1G"
  }
  nic "net0" { bridge = "vmbr0" }
}
task "vm" "web" {
  for_each = { web0 = 0, web1 = 1, web2 = 2, web3 = 3 }
  id       = 200 + each.value
  name     = each.key
  clone    = task.template.id
  memory   = 256
  nic "net0" { address = each.value == 1 ? "dhcp" : "192.0.2.${200 + each.value}/24" }
}
task "pool" "each" {
  for_each = task.web.items
  id       = "of-${each.value.id}"
}
task "file" "motd" {
  hosts   = group.web
  path    = "/etc/motd"
  content = "${self.name} is ${task.web.items[self.name].id}\n"
}`

func TestTasksRunOnGuestsThatTheRunCreates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0, lab.HostSpec{Name: "web0", Address: "198.18.0.1", Guest: 200}, lab.HostSpec{Name: "web1", Address: "198.18.0.2", Guest: 201})
		defer s.close()
		nodes := s.inventory
		group := func(guests string) {
			s.inventory = nodes + "group \"web\" {\n guests = " + guests + "\n ssh { identity_file = \"" + s.key() + "\" }\n}\n"
		}
		group("{ web0 = 200, web1 = 201 }")
		s.declare(newGuestsAsHosts)
		saved := filepath.Join(s.home, "saved.plan")
		out := s.expect(0, "plan", "site", "-i", s.dir, "-o", saved)
		t.Log(out)
		require.Contains(t, out, "3 more like web0")
		require.Contains(t, out, "of-203", "the IDs are known")
		require.Contains(t, out, "web0, web1  known after the guest is up")

		out = s.expect(0, "apply", saved, "-i", s.dir)
		t.Log(out)
		require.Contains(t, out, "web: 4/4 done")
		motd, err := s.lab.Machine("web1").FS.ReadFile("/etc/motd")
		require.NoError(t, err)
		require.Equal(t, "web1 is 201\n", string(motd))
		s.expect(0, "plan", "site", "--detailed-exitcode", "-i", s.dir)
		s.expect(0, "status", "-i", s.dir)

		s.declare("task \"file\" \"motd\" {\n hosts = group.web\n path = \"/etc/motd\"\n content = \"new\"\n}")
		require.NotContains(t, s.expect(0, "apply", "site", "--auto-approve", "--limit", "web1", "-i", s.dir), "web0")

		group("{ web0 = 201, web9 = 209 }")
		s.declare("task \"file\" \"motd\" {\n hosts = group.web\n path = \"/etc/motd\"\n content = \"new\"\n}")
		out = s.expect(engine.ExitUnreachable, "plan", "site", "-i", s.dir)
		require.Contains(t, out, `it is named "web1", not "web0"`)
		require.Contains(t, out, "no such guest")
	})
}
