package kinds_test

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/app/labsite"
	"github.com/stretchr/testify/require"
)

const (
	weakForm = `task "cluster_create" "form" {}
	task "node_join" "members" { nodes = cluster.lab.nodes }
	`
	weakQDevice = `task "qdevice" "vote" { arbiter = host.arbiter }` + "\n"
	weakShare   = `task "storage" "shared" {
		type    = "nfs"
		server  = host.nas.address
		export  = "/export/guests"
		content = ["images"]
	}
	`
	weakCeph = `task "ceph_init" "ceph" {
		network    = "10.0.3.0/24"
		repository = "no-subscription"
	}
	task "ceph_crush" "rooms" { locations = local.rooms }
	`
	weakPool = `task "ceph_pool" "vm" {
		size              = 4
		crush_rule        = "two_each"
		failure_domain    = "datacenter"
		copies_per_domain = 2
		storage           = true
	}
	`
	weakGroup = `task "ha_group" "home" {
		nodes      = { pve1 = 1, pve2 = 1 }
		resources  = ["vm:100"]
		restricted = true
	}
	`
)

func haGuest(id int, node, storage, memory string) string {
	return fmt.Sprintf(`task "vm" "vm%[1]d" {
		id     = %[1]d
		node   = %[2]q
		memory = %[4]q
		disk "scsi0" {
			storage = %[3]q
			size    = "1G"
		}
	}
	task "ha_resource" "ha%[1]d" {
		resources = ["vm:%[1]d"]
		state     = "started"
	}
	`, id, node, storage, memory)
}

// declareRooms writes a site with one node for each letter, in that datacenter. A node with "-" has no location and no OSD.
func (s *site) declareRooms(rooms, tasks string) {
	var nodes, locations string
	for i, room := range rooms {
		nodes += fmt.Sprintf("node \"pve%[1]d\" {\naddress = \"192.0.2.1%[1]d\"\nlinks = [\"10.0.1.%[1]d\"]\n", i+1)
		if room != '-' {
			nodes += fmt.Sprintf("osds = [{ device = \"/dev/disk/by-id/ata-A%d\" }]\n", i+1)
			locations += fmt.Sprintf("pve%d = \"%c\", ", i+1, room)
		}
		nodes += "}\n"
	}
	s.inventory = fmt.Sprintf(`cluster "lab" {
		%s}
		locals { rooms = { %s } }
		host "arbiter" { address = "192.0.2.50" }
		host "nas" { address = "192.0.2.60" }
	`, nodes, locations)
	s.declare(weakForm + tasks)
}

var weakWarning = regexp.MustCompile(`(would not survive|cannot check which|HA cannot restart|a guest of this cluster).*`)

func TestAPlanWarnsOfLocationsWithoutCeph(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{t: t, dir: t.TempDir(), home: t.TempDir()}
		s.declareRooms("----", "")
		for i, room := range "aabb" {
			head := fmt.Sprintf("node \"pve%d\" {\n", i+1)
			s.inventory = strings.Replace(s.inventory, head, fmt.Sprintf("%svars = { site = \"%c\" }\n", head, room), 1)
		}
		s.declare(weakForm + weakQDevice)
		s.install(labsite.DefaultRelease)
		defer s.close()
		require.NotRegexp(t, weakWarning, s.expect(0, "plan", "-i", s.dir))
		s.declare(weakForm)
		require.Regexp(t, "site a or site b: 2 of 4 votes.*add a QDevice", s.expect(0, "plan", "-i", s.dir))
	})
}

func TestAPlanWarnsOfAQDeviceThatIsAGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{t: t, dir: t.TempDir(), home: t.TempDir()}
		s.declareRooms("--", weakShare+haGuest(100, "pve2", "shared", "1G"))
		s.install(labsite.DefaultRelease)
		defer s.close()
		s.expect(0, "apply", "--auto-approve", "-i", s.dir)
		s.shellOn("pve2", `printf 'net0: virtio=BC:24:11:00:00:50,bridge=vmbr0\nipconfig0: ip=192.0.2.50/24\n' >>/etc/pve/qemu-server/100.conf`)
		<-time.After(30 * time.Second) // for pvestatd
		s.declare(weakQDevice)
		out := s.expect(0, "plan", "-i", s.dir)
		require.Regexp(t, "QDevice 192.0.2.50 is vm 100.*pve2", out)
		require.Regexp(t, "loss of pve2: 1 of 3 votes.*outside the cluster", out)
	})
}

func TestAPlanWarnsOfWhatItCannotKnow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{t: t, dir: t.TempDir(), home: t.TempDir()}
		tasks := weakShare + haGuest(100, "pve1", "shared", "1G") + haGuest(101, "pve1", "shared", "1G")
		s.declareRooms("aaa", tasks)
		var disks strings.Builder
		for i := range 4 {
			fmt.Fprintf(&disks, `{ device = "/dev/disk/by-id/ata-B%d" }, `, i)
		}
		s.inventory = strings.Replace(s.inventory, "osds = [", "osds = ["+disks.String(), 1)
		s.declare(weakForm + tasks + weakCeph)
		s.install(labsite.DefaultRelease)
		defer s.close()
		s.declare(weakForm + tasks)
		s.expect(0, "apply", "--auto-approve", "-i", s.dir)
		s.shellOn("pve1", `echo 'args: -foo' >>/etc/pve/qemu-server/100.conf`)
		s.shellOn("pve1", `echo 'net0: virtio=BC:24:11:00:00:50,bridge=vmbr7' >>/etc/pve/qemu-server/101.conf`)
		s.declare(weakCeph + `task "ceph_pool" "vm" {}`)
		out := s.expect(0, "plan", "-i", s.dir)
		require.Regexp(t, "cannot check which.*CRUSH.*pool vm", out)
		require.Regexp(t, "cannot check which.*vm:100.*args", out)
		require.Regexp(t, "cannot check which.*pve2.*vmbr7", out)
	})
}

// TestTheArchitectureGuideHasTheRealTables builds each example of the guide, and compares its table of failures.
func TestTheArchitectureGuideHasTheRealTables(t *testing.T) {
	page, err := os.ReadFile("../../docs/guides/choose-architecture.md")
	require.NoError(t, err)
	for example, books := range map[string]string{"two-nodes-qdevice": "form guests", "three-nodes-ceph": "site", "five-nodes-two-sites": "site"} {
		t.Run(example, func(t *testing.T) {
			_, section, _ := strings.Cut(string(page), "`"+example+"`")
			section, _, _ = strings.Cut(section, "\n## ")
			synctest.Test(t, func(t *testing.T) {
				s, _ := newExample(t, example)
				defer s.close()
				s.eager = true // the pace decides which node becomes HA's master, and that node has an active watchdog
				s.write("guests.hcl", codeBlock(section, "hcl"))
				for book := range strings.FieldsSeq(books) {
					require.NotRegexp(t, weakWarning, s.expect(0, "apply", book, "--auto-approve", "-i", s.dir))
				}
				<-time.After(time.Minute) // for pvestatd and HA
				_, out := s.run("status", "--failures", "--no-readiness", "-i", s.dir)
				table := codeBlock(section, "text")
				require.NotEmpty(t, table)
				if !strings.Contains(out, table) {
					t.Errorf("the guide's table is not in the output:\n%s", out)
				}
			})
		})
	}
}

func codeBlock(markdown, language string) string {
	_, rest, _ := strings.Cut(markdown, "```"+language+"\n")
	code, _, _ := strings.Cut(rest, "```")
	return code
}

func TestAPlanWarnsOfAWeakCluster(t *testing.T) {
	shared := weakShare + haGuest(100, "pve1", "shared", "1G")
	large := haGuest(100, "pve1", "shared", "10G") + strings.Replace(haGuest(101, "pve2", "shared", "10G"), "started", "ignored", 1)
	stretched := weakCeph + weakPool
	for name, c := range map[string]struct{ rooms, built, tasks, want string }{
		"pair without HA":    {rooms: "--"},
		"pair":               {rooms: "--", tasks: shared, want: "pve1 or pve2: 1 of 2 votes.*add a QDevice"},
		"QDevice comes last": {rooms: "--", tasks: shared + weakQDevice},
		"QDevice exists":     {rooms: "--", built: weakShare + weakQDevice, tasks: shared},
		"QDevice is removed": {rooms: "--", built: weakQDevice + shared, tasks: `task "qdevice" "vote" { ensure = "absent" }`, want: "1 of 2 votes"},
		"three nodes":        {rooms: "---", tasks: shared},
		"local disk":         {rooms: "---", tasks: haGuest(100, "pve1", "local-lvm", "1G"), want: "vm:100.*local-lvm"},
		"memory":             {rooms: "--", built: weakShare + weakQDevice, tasks: large, want: "pve1: .*vm:100.*memory"},
		"3+2":                {rooms: "aaabb", tasks: stretched, want: "datacenter a: 2 of 5 votes.*1 of 3 Ceph.*add a node and a QDevice"},
		"2+2 and QDevice":    {rooms: "aabb", tasks: weakQDevice + stretched, want: "datacenter a: 1 of 3 Ceph monitors.*third location"},
		"2+2+1":              {rooms: "aabb-", tasks: stretched + haGuest(100, "pve1", "vm", "1G")},
		"pool over hosts":    {rooms: "aabb-", built: weakCeph, tasks: `task "ceph_pool" "vm" {}`, want: "a or datacenter b: 1 of 3 copies"},
		"group in one room":  {rooms: "aabb-", tasks: stretched + haGuest(100, "pve1", "vm", "1G") + weakGroup, want: "datacenter a: .*vm:100"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &site{t: t, dir: t.TempDir(), home: t.TempDir()}
				s.declareRooms(c.rooms, cmp.Or(c.built, c.tasks))
				s.install(labsite.DefaultRelease)
				defer s.close()
				if c.built != "" {
					s.expect(0, "apply", "--auto-approve", "-i", s.dir)
					s.declareRooms(c.rooms, c.tasks)
				}
				out := s.expect(0, "plan", "-i", s.dir)
				warnings := weakWarning.FindAllString(out, -1)
				if c.want == "" {
					require.Empty(t, warnings)
					return
				}
				require.Len(t, warnings, 1, out)
				require.Regexp(t, c.want, warnings[0])
			})
		})
	}
}
