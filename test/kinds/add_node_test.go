package kinds_test

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/examples"
	"github.com/pxrun/pxrun/internal/app/labsite"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

// furtherNode is the one edit by which a site gets a node, and the runbooks that build the site.
type furtherNode struct{ runbooks, block, release string }

const (
	twoLinks = `links = ["10.0.1.9", "10.0.2.9"]` + "\n"
	twoOSDs  = `osds = [{ device = "/dev/disk/by-id/ata-NEW_A" }, { device = "/dev/disk/by-id/ata-NEW_B" }]` + "\n"
)

var furtherNodes = map[string]furtherNode{
	"everyday": {runbooks: "form"},
	// Stretch mode needs the same capacity in both locations, so this node has no OSDs.
	"five-nodes-two-sites": {block: twoLinks + `vars = { site = "b", ceph = "10.0.3.9", ceph_cluster = "10.0.4.9" }`},
	"fleet":                {},
	"four-nodes-pve8":      {block: twoLinks + `vars = { rack = "left", migration = "10.0.5.9" }`, release: "8.4.14"},
	"home-lab":             {block: `vars = { disks = ["/dev/disk/by-id/ata-NEW_A", "/dev/disk/by-id/ata-NEW_B"] }`},
	"lua-runbook":          {},
	"major-upgrade":        {runbooks: "form", block: twoLinks, release: "8.4.21"},
	"nightly-upgrade":      {runbooks: "form", block: twoLinks},
	"rolling-upgrade":      {runbooks: "form", block: twoLinks},
	"single-node":          {runbooks: "form"},
	"ten-vms":              {runbooks: "form guests"},
	"tested-gate":          {runbooks: "form", block: twoLinks},
	"three-nodes":          {block: twoLinks},
	"three-nodes-ceph":     {block: twoLinks + twoOSDs + `vars = { ceph = "10.0.3.9", ceph_cluster = "10.0.4.9" }`},
	"two-nodes-qdevice":    {runbooks: "form", block: `links = ["10.0.3.9"]`},
	"whole-site":           {block: twoLinks + twoOSDs + `vars = { ceph = "10.0.3.9" }`},
}

var clusterBlock = regexp.MustCompile(`(?ms)^cluster "[^\n]*\n(.*?)^}`)

// addNode writes a node into the first cluster of the files. It is the first or the last, by its place and by its name.
func (s *site) addNode(block string, first bool) {
	files, err := filepath.Glob(filepath.Join(s.dir, "*.hcl"))
	require.NoError(s.t, err)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(s.t, err)
		body := clusterBlock.FindSubmatchIndex(text)
		if body == nil {
			continue
		}
		name, at := "zeta", body[3]
		if first {
			name, at = "a0", body[2]
		}
		s.write(filepath.Base(file), fmt.Sprintf("%snode %q {\naddress = \"192.0.2.9\"\n%s\n }\n%s", text[:at], name, block, text[at:]))
		return
	}
	s.t.Fatal("the site has no cluster")
}

// installNewHosts does for the lab what --lab does.
func (s *site) installNewHosts() {
	hosts, err := labsite.NewHosts(s.t.Context(), s.lab.Spec(), s.load())
	require.NoError(s.t, err)
	for _, h := range hosts {
		require.NoError(s.t, s.lab.AddHost(s.t.Context(), h))
	}
	s.trust(s.lab.Spec().Hosts...)
}

// nodeReads are what a node says of itself and its cluster. They leave out what tells of the order of events: the numbers of
// nodes and OSDs, and where guests and Ceph's monitors were put.
var nodeReads = map[string]string{
	"storages":  `pvesm status | awk '{ print $1, $2, $3 }'`,
	"addresses": `ip -o -4 addr show | awk '{ print $2, $4 }'`,
	"votes":     `pvecm status | grep -E '^(Expected votes|Total votes|Quorum|Quorate):'`,
	"corosync":  `grep -vE 'nodeid|config_version' /etc/corosync/corosync.conf`,
	"mounts":    `awk '{ print $2, $3 }' /proc/mounts | grep -v /ceph/osd; zfs list -H -o name,mounted | grep -v -- -disk-`,
	"firewall":  `pve-firewall status; cat /etc/pve/firewall/*.fw /etc/pve/local/host.fw`,
	"images":    `ls /var/lib/vz/template/* /var/lib/vz/snippets | grep "\."`,
	"guests":    `grep -o '^"[0-9][0-9]*"' /etc/pve/.vmlist`,
	"packages":  `dpkg-query -W | grep -v corosync-qdevice`,
	"services": `for u in corosync corosync-qdevice chrony pve-ha-lrm pve-firewall; do
		systemctl is-active $u | sed -n "s/^active/$u/p; s/^failed/$u failed/p"; done`,
	"own files": `cd /etc; readlink localtime; ls pve/local/ | grep pem
		grep -r . network/interfaces network/interfaces.d fstab resolv.conf apt/sources.list.d chrony sysctl.d pve/local/config`,
	"shared files": `cd /etc/pve; grep . storage.cfg datacenter.cfg user.cfg jobs.cfg replication.cfg notifications.cfg ha/*.cfg`,
	"ceph": `[ -e /etc/pve/ceph.conf ] || exit 0; ceph health; ceph osd pool ls; ls /etc/ceph
		echo own $(ls /var/lib/ceph/osd | wc -l) monitors $(ceph mon dump | grep -c ' mon\.')
		ceph osd tree | awk '$3 == "host" || $3 == "datacenter" { print $2, $3, $4 }'`,
}

func (s *site) nodesView() (lines []string) {
	<-time.After(3 * time.Minute) // for pvestatd, HA and Ceph
	for _, node := range s.load().Site.Clusters[0].Nodes {
		for name, script := range nodeReads {
			for line := range strings.Lines(s.shellOn(node, "(set +e; "+script+") 2>/dev/null || true")) {
				words := strings.Fields(strings.ReplaceAll(byChance.ReplaceAllString(line, ""), ",", " "))
				lines = append(lines, fmt.Sprint(node, ": ", name, ": ", slices.Sorted(slices.Values(words))))
			}
		}
	}
	return lines
}

func (s *site) build(books string) {
	for book := range strings.FieldsSeq(cmp.Or(books, "site")) {
		s.expect(0, "apply", book, "--auto-approve", "-i", s.dir)
		s.expect(0, "plan", book, "--detailed-exitcode", "-i", s.dir)
	}
}

// growsAsIfBuilt compares a cluster that has got a node with one that has had it from the start.
func growsAsIfBuilt(t *testing.T, files fs.FS, n furtherNode, first bool) {
	view := func(later bool) (lines []string) {
		synctest.Test(t, func(t *testing.T) {
			s := &site{t: t, dir: t.TempDir(), home: t.TempDir()}
			require.NoError(t, os.CopyFS(s.dir, files))
			if text, _ := fs.ReadFile(files, "site.hcl"); strings.Contains(string(text), "PAGER_URL") {
				s.env = []string{"PAGER_URL=generic://pager.invalid", "CHAT_URL=generic://chat.invalid"}
			}
			if !later {
				s.addNode(n.block, first)
			}
			s.install(cmp.Or(n.release, labsite.DefaultRelease))
			defer s.close()
			require.NoError(t, s.lab.Expect(lab.Expected{}))
			s.build(n.runbooks)
			if later {
				s.addNode(n.block, first)
				s.installNewHosts()
				s.build(n.runbooks)
			}
			lines = s.nodesView()
		})
		return lines
	}
	sameViews(t, view(true), view(false))
}

func sameViews(t *testing.T, grown, built []string) {
	require.NotEmpty(t, built)
	for _, line := range grown {
		if i := slices.Index(built, line); i >= 0 {
			built = slices.Delete(built, i, i+1)
		} else {
			t.Error("only the cluster that has grown has", line)
		}
	}
	for _, line := range built {
		t.Error("the cluster that has grown lacks", line)
	}
}

func growsAtBothEnds(t *testing.T, name string, files fs.FS, n furtherNode) {
	for _, place := range []string{"first", "last"} {
		t.Run(name+"/"+place, func(t *testing.T) {
			t.Parallel()
			growsAsIfBuilt(t, files, n, place == "first")
		})
	}
}

func TestScenarioEveryExampleGrows(t *testing.T) {
	for _, e := range examples.All() {
		n, listed := furtherNodes[e.Name]
		files, err := fs.Glob(e.Files, "*.hcl")
		require.NoError(t, err)
		hasCluster := slices.ContainsFunc(files, func(file string) bool {
			text, err := fs.ReadFile(e.Files, file)
			return err == nil && clusterBlock.Match(text)
		})
		require.Equal(t, hasCluster, listed, "furtherNodes has the examples with a cluster: %s", e.Name)
		if listed && !testing.Short() {
			growsAtBothEnds(t, e.Name, e.Files, n)
		}
	}
}

// Each folder of testdata/grow has a site, and the body of its further node.
func TestScenarioHardSitesGrow(t *testing.T) {
	folders, err := filepath.Glob("testdata/grow/*")
	require.NoError(t, err)
	if testing.Short() {
		folders = []string{"testdata/grow/disks"}
	}
	for _, folder := range folders {
		block, err := os.ReadFile(filepath.Join(folder, "node"))
		require.NoError(t, err)
		growsAtBothEnds(t, filepath.Base(folder), os.DirFS(folder), furtherNode{block: string(block)})
	}
}
