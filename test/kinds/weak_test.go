package kinds_test

import (
	"cmp"
	"fmt"
	"regexp"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/app/labsite"
	"github.com/stretchr/testify/require"
)

const (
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
	s.declare("task \"cluster_create\" \"form\" {}\ntask \"node_join\" \"members\" { nodes = cluster.lab.nodes }\n" + tasks)
}

var weakWarning = regexp.MustCompile(`(would not survive|cannot check which|HA cannot restart|a guest of this cluster).*`)

func TestAPlanWarnsOfAWeakCluster(t *testing.T) {
	shared := weakShare + haGuest(100, "pve1", "shared", "1G")
	stretched := weakCeph + weakPool
	for name, c := range map[string]struct{ rooms, built, tasks, want string }{
		"pair without HA":    {rooms: "--"},
		"pair":               {rooms: "--", tasks: shared, want: "pve1 or pve2: 1 of 2 votes.*add a QDevice"},
		"QDevice comes last": {rooms: "--", tasks: shared + weakQDevice},
		"QDevice exists":     {rooms: "--", built: weakShare + weakQDevice, tasks: shared},
		"QDevice is removed": {rooms: "--", built: weakQDevice + shared, tasks: `task "qdevice" "vote" { ensure = "absent" }`, want: "1 of 2 votes"},
		"three nodes":        {rooms: "---", tasks: shared},
		"local disk":         {rooms: "---", tasks: haGuest(100, "pve1", "local-lvm", "1G"), want: "vm:100.*local-lvm"},
		"memory":             {rooms: "---", tasks: weakShare + haGuest(100, "pve1", "shared", "1024G"), want: "pve1: .*vm:100.*memory"},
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
