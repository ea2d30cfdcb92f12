package kinds_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/disk"
	"github.com/stretchr/testify/require"
)

// rack is a site with Ceph whose nodes and disks come and go.
type rack struct {
	*site
	// disks has the names of the OSDs' disks, by node.
	disks map[string][]string
	// fast gives each OSD a class, encryption and a database on its node's NVMe disk, in "disk" blocks.
	fast    bool
	qdevice bool
	// pool has the arguments of the pool, and tasks are further tasks.
	pool, tasks string
	// made counts the machines and the disks, for their names.
	madeNodes, madeDisks int
}

const diskFolder = "/dev/disk/by-id/"

// build forms the cluster. spares are further empty disks of pve1.
func (h *rack) build(t *testing.T, nodes, disksEach int, spares ...disk.Spec) *rack {
	h.site = &site{t: t, dir: t.TempDir(), home: t.TempDir()}
	h.disks = map[string][]string{}
	spec := lab.Spec{Seed: 1, Common: &common}
	for range nodes {
		spec.Hosts = append(spec.Hosts, h.buyNode(disksEach))
	}
	spec.Hosts[0].Disks = append(spec.Hosts[0].Disks, spares...)
	spec.Hosts = append(spec.Hosts, lab.HostSpec{Name: "arbiter", Address: "192.0.2.250"})
	var err error
	h.lab, err = lab.New(spec)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(h.key(), h.lab.ClientKey(), 0o600))
	h.trust(spec.Hosts...)
	h.converge()
	return h
}

func nodeAddress(node string) string { return "192.0.2.1" + strings.TrimPrefix(node, "pve") }

func (h *rack) buyDisk() string {
	h.madeDisks++
	return fmt.Sprintf("ata-ACME_SSD_SN%03d", h.madeDisks)
}

func (h *rack) buyNode(disks int) lab.HostSpec {
	h.madeNodes++
	name := fmt.Sprint("pve", h.madeNodes)
	host := lab.HostSpec{Name: name, Address: nodeAddress(name), PVE: "9.1.8"}
	for range disks {
		id := h.buyDisk()
		h.disks[name] = append(h.disks[name], id)
		host.Disks = append(host.Disks, disk.Spec{ID: id})
	}
	if h.fast {
		host.Disks = append(host.Disks, disk.Spec{ID: "nvme-FAST_" + name, Size: 25 << 30}) // room for two databases
	}
	return host
}

func (h *rack) nodes() []string { return slices.Sorted(maps.Keys(h.disks)) }

// writeSite declares the hardware.
func (h *rack) writeSite() {
	var nodes, blocks, qdevice string
	for _, node := range h.nodes() {
		var osds string
		for _, id := range h.disks[node] {
			if h.fast {
				blocks += fmt.Sprintf("disk {\nnode = %q\ndevice = %q\ndb_device = %q\ndb_size = 12\nencrypted = true\nclass = \"gold\"\n}\n",
					node, diskFolder+id, diskFolder+"nvme-FAST_"+node)
			} else {
				osds += fmt.Sprintf("{ device = %q },", diskFolder+id)
			}
		}
		nodes += fmt.Sprintf("node %q {\naddress = %q\nosds = [%s]\n}\n", node, nodeAddress(node), osds)
	}
	if h.qdevice {
		qdevice = `task "qdevice" "vote" { arbiter = host.arbiter }`
	}
	login := fmt.Sprintf("ssh { identity_file = %q }\n", h.key())
	h.inventory = "cluster \"lab\" {\n" + login + nodes + "}\nhost \"arbiter\" {\naddress = \"192.0.2.250\"\n" + login + "}\n"
	h.declare(fmt.Sprintf(`
task "repository" "free" {
  pve  = "no-subscription"
  ceph = "no-subscription"
}
task "cluster_create" "form" {}
task "node_join" "members" { nodes = cluster.lab.nodes }
%s
task "ceph_init" "storage" {
  network    = "192.0.2.0/24"
  repository = "no-subscription"
  %s
  pool "vm" {
    storage   = true
    pg_num    = 8
    autoscale = "off"
    %s
  }
}
%s`, qdevice, blocks, h.pool, h.tasks))
}

// converge applies the site. A second apply must change nothing, and the lab must be as declared.
func (h *rack) converge() {
	h.t.Helper()
	h.writeSite()
	h.apply(0, "site")
	<-time.After(2 * time.Minute) // Ceph spreads the data
	h.lab.ResetWrites()
	out := h.apply(0, "site")
	require.Empty(h.t, h.lab.Writes(), out)
	h.verify()
}

func (h *rack) command(runbook string, args ...string) []string {
	words := []string{"apply", runbook, "--auto-approve", "-i", h.dir}
	for _, arg := range args {
		words = append(words, "--arg", arg)
	}
	return words
}

func (h *rack) apply(code int, runbook string, args ...string) string {
	h.t.Helper()
	return h.expect(code, h.command(runbook, args...)...)
}

// ask runs a script on the first node that is up.
func (h *rack) ask(script string) string {
	h.t.Helper()
	return h.shellOn(lists.First(h.nodes(), func(node string) bool { return h.lab.Machine(node).Up() }), script)
}

type labOSD struct {
	ID      int    `json:"id"`
	Node    string `json:"hostname"`
	Devices string `json:"device_ids"`
	DBSize  string `json:"bluefs_db_size"`
}

func (h *rack) osds() (all []labOSD) {
	require.NoError(h.t, json.Unmarshal([]byte(h.ask("ceph osd metadata -f json")), &all))
	return all
}

// osdOn returns the ID of the OSD on a disk, or "".
func (h *rack) osdOn(name string) string {
	o, found := lists.Find(h.osds(), func(o labOSD) bool { return strings.HasSuffix(o.Devices, strings.TrimPrefix(name, "ata-")) })
	if !found {
		return ""
	}
	return strconv.Itoa(o.ID)
}

// verify asks the lab's Ceph and corosync for the copies, the monitors and the votes.
func (h *rack) verify() {
	h.t.Helper()
	var status struct {
		Quorum []string `json:"quorum_names"`
		MonMap struct {
			Mons int `json:"num_mons"`
		} `json:"monmap"`
		OSDs map[string]int `json:"osdmap"`
		PGs  struct {
			States []struct {
				Name string `json:"state_name"`
			} `json:"pgs_by_state"`
		} `json:"pgmap"`
	}
	require.NoError(h.t, json.Unmarshal([]byte(h.ask("ceph -s -f json")), &status))
	require.Len(h.t, status.PGs.States, 1)
	require.Equal(h.t, "active+clean", status.PGs.States[0].Name)
	require.Equal(h.t, 3, status.MonMap.Mons)
	require.Len(h.t, status.Quorum, 3)
	require.Subset(h.t, h.nodes(), status.Quorum)

	declared := slices.Concat(slices.Collect(maps.Values(h.disks))...)
	for _, count := range []string{"num_osds", "num_up_osds", "num_in_osds"} {
		require.Equal(h.t, len(declared), status.OSDs[count], count)
	}
	for _, name := range declared {
		require.NotEmpty(h.t, h.osdOn(name), name)
	}
	votes := len(h.disks)
	if h.qdevice {
		votes++
	}
	quorum := h.ask("corosync-quorumtool -s")
	require.Regexp(h.t, fmt.Sprintf(`Expected votes: +%d\n(.*\n)*Total votes: +%[1]d\n`, votes), quorum)
	if h.fast {
		h.verifySettings()
	}
}

// verifySettings asks LVM. Each OSD has two volumes, and no removed OSD has left one.
func (h *rack) verifySettings() {
	for node, disks := range h.disks {
		volumes := h.shellOn(node, "ceph-volume lvm list --format json")
		for _, tag := range []string{`"ceph.encrypted": "1"`, `"ceph.crush_device_class": "gold"`, `"lv_name"`} {
			require.Equal(h.t, 2*len(disks), strings.Count(volumes, tag), tag+volumes)
		}
		require.Equal(h.t, len(disks), strings.Count(volumes, fmt.Sprintf(`"lv_size": "%d"`, 12<<30)), volumes)
	}
}

func (h *rack) inject(kind, node, value string) {
	_, err := h.lab.AddFault(lab.Fault{Kind: kind, Target: node, Value: value})
	require.NoError(h.t, err)
}

// swap puts a new disk in the place of another, and returns its name.
func (h *rack) swap(node, old string) string {
	fresh := h.buyDisk()
	h.inject("disk-swap", node, old+"="+fresh)
	return fresh
}

const swapNow = "replace the disk of osd."

// swapping runs a command, and swaps a disk if the run asks for that.
func (h *rack) swapping(node, old string, args ...string) (int, string) {
	return h.watched(builtIn, func(text string, _ func()) {
		if strings.Contains(text, swapNow) {
			h.pipes.Go(func() {
				<-time.After(time.Minute)
				h.swap(node, old)
			})
		}
	}, args...)
}

var (
	changedDisk = regexp.MustCompile(`of\s+node\s+"(\w+)"\s+\(\S*site.hcl:\d+\):\s+change\s+device\s+=\s+"` + diskFolder + `(\S+)"\s+to\s+device\s+=\s+"` + diskFolder + `(\S+)"`)
	deletedNode = regexp.MustCompile(`Delete\s+node\s+"(\w+)"`)
	qdeviceTask = regexp.MustCompile(`have\s+(a|no)\s+task\s+"qdevice"`)
)

// editAsTold makes the edit of the site that a run has ended with.
func (h *rack) editAsTold(out string) {
	h.t.Helper()
	if m := qdeviceTask.FindStringSubmatch(out); m != nil {
		h.qdevice = m[1] == "a"
	}
	if m := deletedNode.FindStringSubmatch(out); m != nil {
		delete(h.disks, m[1])
		return
	}
	m := changedDisk.FindStringSubmatch(out)
	require.NotNil(h.t, m, out)
	h.disks[m[1]][slices.Index(h.disks[m[1]], m[2])] = m[3]
}

var advisedRunbook = regexp.MustCompile(`pxrun\s+(apply\s+replace_osd(?:\s+--arg\s+\w+=\S+)+)`)

// advised returns the first replacement of a disk that a command advises.
func (s *site) advised(command ...string) []string {
	s.t.Helper()
	_, out := s.run(append(command, "-i", s.dir)...)
	match := advisedRunbook.FindStringSubmatch(out)
	require.NotNil(s.t, match, out)
	return append(strings.Fields(match[1]), "--auto-approve", "-i", s.dir)
}
