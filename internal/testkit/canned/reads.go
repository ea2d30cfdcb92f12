package canned

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

func isFramed(script string) bool { return strings.Contains(script, "@@%s begin") }

// framed answers a script of package frame. A read that nobody has prepared succeeds and prints nothing.
func (c conn) framed(script string) []byte {
	usual := c.usualReads()
	out := []byte("@@n begin\n")
	for line := range strings.Lines(script) {
		if _, read, conditional := strings.Cut(line, " || c "); conditional {
			line = "c " + read
		}
		if !strings.HasPrefix(line, "c ") && !strings.HasPrefix(line, "r ") {
			continue
		}
		name := strings.Fields(line)[1]
		a, prepared := c.reads[name+"@"+c.node]
		if !prepared {
			a, prepared = c.reads[name]
		}
		if !prepared && !strings.Contains(line, "chronyc") { // another read is also named "time"
			a.Text = []byte(usual[name])
		}
		if !prepared && name == "conf" && strings.Contains(line, "ceph.conf") { // the usual answer is corosync.conf
			a.Text = []byte("[global]\n")
		}
		out = fmt.Appendf(out, "@@n %s\n%s\n@@n rc %d\n", name, a.Text, a.RC)
	}
	return append(out, "@@n end\n"...)
}

// numberOf is 1 for pve1.
func numberOf(node string) string { return strings.TrimPrefix(node, "pve") }

func addressOf(node string) string { return "192.0.2.1" + numberOf(node) }

// usualReads are the answers of a sound node, by the name of the read.
func (c conn) usualReads() map[string]string {
	mode := "555"
	if c.quorate() {
		mode = "755"
	}
	configs, list := c.guestFiles()
	return map[string]string{
		"id":         fmt.Sprintf("uid 0\nhostname %s\nmachine_id machine-%[1]s\nboot_id boot-%[1]s\n", c.node),
		"time":       strconv.Itoa(Now),
		"ha_time":    strconv.Itoa(Now),
		"addr":       "[]",
		"pmxcfs":     "nodes/" + c.node + "\n" + mode + "\n",
		"ha_quorate": mode,
		"members":    c.membersFile(),
		"conf":       c.corosyncFile(),
		"localconf":  c.corosyncFile(),
		"quorum":     c.quorumStatus(),
		"configs":    configs,
		"guests":     list,
		"ha_guests":  list,
		"running":    c.runningList(),
		"memory":     "MemTotal: 67108864 kB\nMemAvailable: 33554432 kB\n",
		"cpu":        "vendor_id: GenuineIntel\nflags: vmx\ncpus: 8\n",
		"interfaces": "vmbr0: 0\n",
		"kernel":     "6.17.2-1-pve\n",
		"packages":   "pve-manager 9.1.4 installed\n",
		"versions":   "pve-manager 9.1.4\npve-qemu-kvm 10.1.2-1\n",
	}
}

func (c conn) online() []string {
	return slices.DeleteFunc(slices.Clone(c.members), func(node string) bool { return c.offline[node] })
}

func (c conn) quorate() bool { return len(c.online()) > len(c.members)/2 }

func (c conn) guestFiles() (configs, list string) {
	var entries []string
	for _, id := range slices.Sorted(maps.Keys(c.guests)) {
		g := c.guests[id]
		kind, folder := g.kind()
		configs += fmt.Sprintf("==> /etc/pve/nodes/%s/%s/%d.conf <==\n%s\n", g.node, folder, id, g.config)
		entries = append(entries, fmt.Sprintf(`"%d":{"node":%q,"type":%q}`, id, g.node, kind.API()))
	}
	return configs + "==> end\n", `{"version":1,"ids":{` + strings.Join(entries, ",") + "}}"
}

func (c conn) membersFile() string {
	bit := map[bool]int{true: 1}
	var nodes []string
	for _, node := range c.members {
		nodes = append(nodes, fmt.Sprintf(`%q:{"id":%s,"online":%d,"ip":%q}`,
			node, numberOf(node), bit[!c.offline[node]], addressOf(node)))
	}
	return fmt.Sprintf(`{"nodename":%q,"cluster":{"name":"lab","version":3,"nodes":%d,"quorate":%d},"nodelist":{%s}}`,
		c.node, len(nodes), bit[c.quorate()], strings.Join(nodes, ","))
}

func (c conn) corosyncFile() string {
	var nodes string
	for _, node := range c.members {
		nodes += fmt.Sprintf("node {\nname: %s\nnodeid: %s\nquorum_votes: 1\nring0_addr: %s\n}\n",
			node, numberOf(node), addressOf(node))
	}
	return "nodelist {\n" + nodes + "}\ntotem {\ncluster_name: lab\nconfig_version: 3\n}\n"
}

func (c conn) quorumStatus() string {
	const form = "Nodes: %[1]d\nNode ID: 0x00000001\nQuorate: %[2]s\n\nExpected votes: %[3]d\n" +
		"Highest expected: %[3]d\nTotal votes: %[1]d\nQuorum: %[4]d\n\nMembership information\n"
	verdict := "No"
	if c.quorate() {
		verdict = "Yes"
	}
	text := fmt.Sprintf(form, len(c.online()), verdict, len(c.members), len(c.members)/2+1)
	for _, node := range c.online() {
		text += fmt.Sprintf("0x0000000%s 1 %s\n", numberOf(node), addressOf(node))
	}
	return text
}
