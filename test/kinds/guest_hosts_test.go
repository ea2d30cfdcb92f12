package kinds_test

import (
	"fmt"
	"path/filepath"
	"strings"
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
		require.Contains(t, out, `the guest is named "web1", not "web0"`)
		require.Contains(t, out, "no such guest")
	})
}

const guestsOfBothKinds = `
task "vm" "web" {
  for_each = { web0 = 200, web1 = 201 }
  id       = each.value
  name     = each.key
  node     = cluster.lab.pve2
  agent    = true
  memory   = 256
  cores    = CORES
  restart  = true
  nic "net0" {}
}
task "container" "db" {
  for_each = { db0 = "192.0.2.202/24", db1 = "dhcp" }
  id       = each.key == "db0" ? 202 : 203
  name     = each.key
  node     = cluster.lab.pve1
  image    = "local:vztmpl/debian-13.tar.zst"
  rootfs {
    storage = "local-lvm"
    size    = "1G"
  }
  nic "net0" { address = each.value }
}
task "file" "motd" {
  hosts   = group.all_guests
  path    = "/etc/motd"
  content = "${self.name} CORES"
}`

var guestNames = []string{"web0", "web1", "db0", "db1"}

// newGuestSite has systems for the guests of guestsOfBothKinds, which do not exist yet.
func newGuestSite(t *testing.T, speed float64, ssh string) *site {
	var systems []lab.HostSpec
	for i, name := range guestNames {
		systems = append(systems, lab.HostSpec{Name: name, Address: fmt.Sprint("192.0.2.", 50+i), Guest: 200 + i})
	}
	s := newSite(t, speed, systems...)
	s.shell("mkdir -p /var/lib/vz/template/cache; echo x >/var/lib/vz/template/cache/debian-13.tar.zst")
	s.inventory += fmt.Sprintf("group \"all_guests\" {\n guests = { web0 = 200, web1 = 201, db0 = 202, db1 = 203 }\n"+
		" ssh {\n identity_file = %q\n %s\n }\n}\n", s.key(), ssh)
	s.declareGuests("1")
	return s
}

func (s *site) declareGuests(cores string) {
	s.declare(strings.ReplaceAll(guestsOfBothKinds, "CORES", cores))
}

func (s *site) requireMotd(cores string) {
	s.t.Helper()
	for _, name := range guestNames {
		motd, err := s.lab.Machine(name).FS.ReadFile("/etc/motd")
		require.NoError(s.t, err)
		require.Equal(s.t, name+" "+cores, string(motd))
	}
}

func TestGuestsAreReachedThroughANodeAlsoAfterARestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newGuestSite(t, 0, "jump = cluster.lab.pve1")
		defer s.close()
		require.Contains(t, s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir), "(web0) on pve2")
		s.requireMotd("1")
		s.declareGuests("2")
		require.Contains(t, s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir), "restart vm 200")
		s.requireMotd("2")
	})
}

func TestARunOnNewGuestsIsResumed(t *testing.T) {
	t.Parallel()
	for _, cut := range []int{2, 5, 9, 12} {
		synctest.Test(t, func(t *testing.T) {
			s := newGuestSite(t, 1, "")
			defer s.close()
			s.lab.ResetCosts()
			s.expect(0, "plan", "site", "-i", s.dir)
			s.cutAfter = 2*s.lab.APIRequests() + cut // apply plans again first
			code, out := s.run("apply", "site", "--auto-approve", "-i", s.dir)
			require.NotZero(t, code, out)
			s.cutAfter = 0
			s.expect(0, "resume", "--auto-approve", "-i", s.dir)
			s.requireMotd("1")
		})
	}
}

func TestAGuestThatReportsTheAddressOfAnotherIsRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newGuestSite(t, 0, "")
		defer s.close()
		s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir)
		const keyFile = "/etc/ssh/ssh_host_ed25519_key.pub"
		other := s.lab.Machine("web0")
		key, err := other.FS.ReadFile(keyFile)
		require.NoError(t, err)
		for _, name := range []string{"web1", "db1"} { // like clones that share their host key and their DHCP lease
			require.NoError(t, s.lab.Machine(name).FS.WriteFile(keyFile, key, 0o644))
			s.lab.Machine(name).SetInterfaces(other.Interfaces())
		}
		out := s.expect(engine.ExitUnreachable, "apply", "site", "--auto-approve", "-i", s.dir)
		require.Contains(t, out, "the guest reports the address 192.0.2.50: the host at this address does not have the guest's MAC address")
		s.requireMotd("1")
	})
}

func TestAStoppedGuestIsAwaitedOnlyIfATaskStartsIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newGuestSite(t, 0, "")
		defer s.close()
		s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir)
		s.shell("pvesh create /nodes/pve2/qemu/200/status/stop")
		s.declareGuests("2")
		require.Contains(t, s.expect(engine.ExitUnreachable, "plan", "site", "-i", s.dir), "the guest is not running")
		s.declare(strings.NewReplacer("CORES", "2", "restart  = true", `state = "running"`).Replace(guestsOfBothKinds))
		s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir)
		s.requireMotd("2")
	})
}
