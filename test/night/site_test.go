package night_test

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/storage"
	"github.com/stretchr/testify/require"
)

// subnet begins all addresses. They exist only in memory.
const subnet = "192.0.2."

// pager hears of what pxrun reports by default, chat of the rest.
const recipients = `
secret "pager" { env = "PAGER_URL" }
secret "chat" { env = "CHAT_URL" }
notify "pager" { url = secret.pager }
notify "chat" {
  url = secret.chat
  on  = ["skipped", "takeover", "digest"]
}
`

// visit is a runbook that takes 50 s for each host, and notes its beginning and end there.
const visit = `
runbook "visit" {
  %s
  rolling "each" {
    over = %s
    task "command" "begin" { run = "echo -n '(' >>/root/visits; sleep 50" }
    task "command" "end" { run = "echo -n ')' >>/root/visits" }
  }
}
`

var common lab.Common

// addLab starts machines. It returns their blocks for the site, which are of a kind: node or host.
func (n *night) addLab(kind string, hosts []lab.HostSpec, formed *lab.Formed) (blocks string) {
	made, err := lab.New(lab.Spec{Seed: uint64(len(n.labs)) + 1, Common: &common, Hosts: hosts})
	require.NoError(n.t, err)
	n.labs = append(n.labs, made)
	if formed != nil {
		require.NoError(n.t, made.Form(n.t.Context(), *formed))
	}
	key := filepath.Join(n.t.TempDir(), "key")
	require.NoError(n.t, os.WriteFile(key, made.ClientKey(), 0o600))
	for _, h := range hosts {
		if h.PVE != "" || kind == "host" {
			n.hosts = append(n.hosts, h.Name)
			blocks += fmt.Sprintf("%s %q {\n address = %q\n host_key = %q\n ssh {\n user = \"root\"\n identity_file = %q\n}\n}\n",
				kind, h.Name, h.Address, labkit.HostKey(n.t, made, h.Name), key)
		}
	}
	return blocks
}

// plainHosts adds web1 and web2, which are in no cluster, and the runbook visit. Their idle hours cost nothing to simulate.
func (n *night) plainHosts() {
	n.site += n.addLab("host", []lab.HostSpec{{Name: "web1", Address: subnet + "201"}, {Name: "web2", Address: subnet + "202"}}, nil)
	n.site += fmt.Sprintf(visit, "", "[host.web1, host.web2]")
}

// threeNodes adds the cluster pve and the runbook visit.
func (n *night) threeNodes(updates ...string) {
	n.cluster("pve", 3, updates...)
	n.site += fmt.Sprintf(visit, "cluster = cluster.pve", "cluster.nodes")
}

// cluster adds the nodes NAME1 and so on. If there are several and they have updates, each runs a guest: 101 and so on.
func (n *night) cluster(name string, size int, updates ...string) {
	hosts, nodes := []lab.HostSpec{}, ""
	formed := lab.Formed{Guests: map[string][]guest.Spec{}}
	for i := 1; i <= size; i++ {
		h := lab.HostSpec{
			Name: fmt.Sprint(name, i), Address: fmt.Sprintf("%s%d%d", subnet, min(i, 2), 3*len(n.labs)+i), // only the first is in 1x
			PVE: cmp.Or(n.release, "9.1.8"), Subscription: "pve1c-0123456789", Updates: updates, MemoryMiB: 32 << 10,
		}
		hosts = append(hosts, h)
		nodes += fmt.Sprintf("  node {\n    name: %s\n    nodeid: %d\n    quorum_votes: 1\n    ring0_addr: %s\n  }\n", h.Name, i, h.Address)
		if size > 1 && (len(updates) > 0 || n.release != "") {
			formed.Guests[h.Name] = []guest.Spec{{ID: 100 + i, MemoryMiB: 4096, Running: true, Disks: []guest.Disk{{Storage: "san", SizeGiB: 8}}}}
		}
	}
	if first := name + "1"; n.container {
		ct := guest.Spec{ID: 200, Type: "lxc", MemoryMiB: 512, Running: true, Disks: []guest.Disk{{Storage: "san", SizeGiB: 8}}}
		formed.Guests[first] = append(formed.Guests[first], ct)
	}
	formed.Corosync = "nodelist {\n" + nodes + "}\n\nquorum {\n  provider: corosync_votequorum\n}\n\ntotem {\n  cluster_name: " + name +
		"\n  config_version: 3\n  interface {\n    linknumber: 0\n  }\n  secauth: on\n  version: 2\n}\n"
	if len(formed.Guests) > 0 {
		hosts = append(hosts, lab.HostSpec{Name: "nas", Address: subnet + "90", Exports: []storage.Export{{Kind: "nfs", Name: "/srv/san"}}})
		formed.Files = map[string]string{"storage.cfg": "nfs: san\n\texport /srv/san\n\tpath /mnt/pve/san\n\tserver " + subnet + "90\n\tcontent images,rootdir\n"}
	}
	if n.prepare != nil {
		hosts = n.prepare(hosts, &formed)
	}
	n.site += fmt.Sprintf("cluster %q {\n%s}\n", name, n.addLab("node", hosts, &formed))
}

// schedule adds a schedule in the zone of the tests.
func (n *night) schedule(name, runbook, cron string, lines ...string) {
	n.site += fmt.Sprintf("schedule %q {\n runbook = runbook.%s\n cron = %q\n timezone = %q\n%s\n}\n", name, runbook, cron, zone, strings.Join(lines, "\n"))
}

// nightly adds the schedule of that name, at 02:00.
func (n *night) nightly(runbook string, lines ...string) {
	n.schedule("nightly", runbook, "0 2 * * *", lines...)
}
