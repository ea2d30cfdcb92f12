package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/internal/perl"
)

// virtualFiles are generated at each read.
var virtualFiles = []string{"/.clusterlog", "/.debug", "/.members", "/.rrd", "/.version", "/.vmlist"}

// virtual returns the content of a generated file, which must not be changed. The caller holds the lock.
func (n *Node) virtual(p string) ([]byte, bool) {
	switch p {
	case "/.members":
		return []byte(n.membersFile()), true
	case "/.vmlist":
		return n.pmx.db.guestsFile(), true
	case "/.version":
		return []byte(n.versionFile()), true
	case "/.clusterlog":
		return []byte("{\n\"data\": [\n]\n}\n"), true
	case "/.rrd":
		return []byte(n.rrdFile()), true
	case "/.debug":
		return []byte("0\n"), true
	}
	return nil, false
}

// online reports whether pmxcfs sees another node's corosync. The caller holds the lock.
func (n *Node) online(entry ConfNode) bool {
	if entry.Name == n.name {
		return true
	}
	return n.pmx.attached && slices.Contains(n.coro.members, entry.ID)
}

func (n *Node) membersFile() string {
	var b strings.Builder
	fmt.Fprintf(&b, "{\n\"nodename\": \"%s\",\n\"version\": %d", n.name, n.pmx.clinfo)
	conf := n.clusterConf()
	if conf == nil || !n.pmx.clusteredSince {
		b.WriteString("\n}\n")
		return b.String()
	}
	nodes, version := conf.Nodes(), conf.Version()
	if n.coro.running { // pmxcfs asks corosync, which loads a new file only after a moment
		version = n.coro.conf.Version()
	}
	fmt.Fprintf(&b, ",\n\"cluster\": { \"name\": \"%s\", \"version\": %d, \"nodes\": %d, \"quorate\": %d },\n\"nodelist\": {\n",
		conf.ClusterName(), version, len(nodes), perl.Bool(n.writable()))
	for i, entry := range nodes {
		if i > 0 {
			b.WriteString(",\n")
		}
		fmt.Fprintf(&b, "  \"%s\": { \"id\": %d, \"online\": %d", entry.Name, entry.ID, perl.Bool(n.online(entry)))
		if ip := n.pmx.ips[entry.Name]; ip != "" {
			fmt.Fprintf(&b, ", \"ip\": \"%s\"", ip)
		}
		b.WriteString("}")
	}
	b.WriteString("\n  }\n}\n")
	return b.String()
}

func (d *database) guestsFile() []byte {
	if guests := d.guests(); d.vmlist == nil {
		const usualLine = 64
		b := fmt.Appendf(make([]byte, 0, usualLine*(len(guests)+1)), "{\n\"version\": %d", d.guestSeq)
		before, end := ",\n\"ids\": {\n", ""
		for i := range guests {
			b, before, end = append(append(b, before...), guests[i].line...), ",\n", "}"
		}
		d.vmlist = append(b, end+"\n\n}\n"...)
	}
	return d.vmlist
}

func (n *Node) versionFile() string {
	var b strings.Builder
	db := n.pmx.db
	fmt.Fprintf(&b, "{\n\"starttime\": %d,\n\"clinfo\": %d,\n\"vmlist\": %d,\n", n.pmx.started.Unix(), n.pmx.clinfo, db.guestSeq)
	for _, name := range countedFiles {
		fmt.Fprintf(&b, "\"%s\": %d,\n", name, 1+db.counters[name])
	}
	b.WriteString("\"kvstore\": {\n")
	names := []string{n.name}
	if conf := n.clusterConf(); conf != nil && n.pmx.clusteredSince {
		names = nil
		for _, entry := range conf.Nodes() {
			names = append(names, entry.Name)
		}
	}
	for i, name := range names {
		if i > 0 {
			b.WriteString(",\n")
		}
		fmt.Fprintf(&b, "\"%s\": {\n\"kv/static-info\": 0,\n\"tasklist\": 0,\n\"kv/network\": 0,\n\"kv/version-info\": 0}\n", name)
	}
	b.WriteString("}\n}\n")
	return b.String()
}

// rrdFile shows the load of the nodes in reach: pvestatd of each tells it to the others.
func (n *Node) rrdFile() string {
	var b strings.Builder
	visible := map[string]bool{n.name: true}
	if conf := n.clusterConf(); conf != nil && n.pmx.clusteredSince {
		for _, entry := range conf.Nodes() {
			visible[entry.Name] = n.online(entry)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(visible)) {
		other := n.w.nodes[name]
		if other == nil || !visible[name] || !other.m.Up() {
			continue
		}
		b.WriteString(other.rrdLines())
		for _, more := range other.rrd {
			b.WriteString(more())
		}
	}
	return b.String()
}

const diskTotal, diskUsed = 270553174016, 27515682816

// localRow is the line of the storage local.
func (n *Node) localRow(prefix string) string {
	at, kept := n.now(), true
	if n.storageRound != nil {
		at, kept = n.storageRound()
	}
	if !kept {
		return ""
	}
	return fmt.Sprintf("%s/%s/local:%d:%d:%d\n", prefix, n.name, at.Unix(), diskTotal, diskUsed)
}

func (n *Node) rrdLines() string {
	memory := n.memory
	used := memory / 4
	now := n.now().Unix()
	if n.storageRound != nil { // a pvestatd that is stopped, or waits for a storage, sends no new row
		at, _ := n.storageRound()
		now = at.Unix()
	}
	uptime := int(n.m.ShownUptime().Seconds())
	if n.release.Major() < 9 {
		return fmt.Sprintf("pve2-node/%s:%d::%d:0.12:%d:0.0125:0.0002:%d:%d:0:0:%d:%d:1234:5678\n",
			n.name, uptime, now, n.cpus, memory, used, diskTotal, diskUsed) + n.localRow("pve2-storage")
	}
	return fmt.Sprintf("pve-node-9.0/%s:%d::%d:0.12:%d:0.0125:0.0002:%d:%d:0:0:%d:%d:1234:5678:%d:0:0.36:0.00:0.00:0.00:0.00\n",
		n.name, uptime, now, n.cpus, memory, used, diskTotal, diskUsed, memory-used) + n.localRow("pve-storage-9.0")
}
