package health

import (
	"maps"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

var guestLinesRead = frame.Read{Name: "u_guest_lines", Seconds: readSeconds, Pmxcfs: true, Command: frame.Grep(
	`-E '^\[|^(mp[0-9]+|meta):|^[a-z]+[0-9]+:.*[ ,](backup=|ip6?=[0-9a-f]+[.:])'`,
	"/etc/pve/nodes/*/qemu-server/*.conf /etc/pve/nodes/*/lxc/*.conf",
)}

// guestOptions are, by guest and key, the present options that guestLinesRead has found.
func (n Node) guestOptions() map[string]map[string]map[string]string {
	guests, past := map[string]map[string]map[string]string{}, map[string]bool{}
	for line := range strings.Lines(string(n.answers.Text(guestLinesRead.Name))) {
		file, option, _ := strings.Cut(line, ".conf:")
		id := path.Base(file)
		if past[id] = past[id] || strings.HasPrefix(option, "["); past[id] {
			continue
		}
		if guests[id] == nil {
			guests[id] = map[string]map[string]string{}
		}
		key, value, _ := strings.Cut(option, ":")
		guests[id][key] = config.ParseProperties(value, "volume")
	}
	return guests
}

// leftOut are the disks and mount points of a guest that vzdump skips.
func leftOut(options map[string]map[string]string) []string {
	return lists.Filter(slices.Sorted(maps.Keys(options)), func(key string) bool {
		p := options[key]
		isBindMount := strings.HasPrefix(key, "mp") && strings.HasPrefix(p["volume"], "/")
		return isBindMount || guest.OptsOutOfBackups(key, p) && p["media"] != "cdrom"
	})
}

// outliving are the storages for backups that would be there when the cluster is gone.
func (s Snapshot) outliving() []config.Section {
	all, own := storage.ParseStorages(s.Nodes[s.shared].answers.Text("h_storage")), s.ownHosts()
	ours := func(server string) bool {
		server = strings.ToLower(storage.HostOf(server))
		name, _, _ := strings.Cut(server, ".")
		address, err := netip.ParseAddr(server)
		return own[server] || own[name] || err == nil && address.IsLoopback() ||
			err == nil && slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.HasAddress(address) })
	}
	return storage.Outliving(all, ours)
}

// ownHosts are the names of the nodes, their links, and the addresses that the configs of guests give.
func (s Snapshot) ownHosts() map[string]bool {
	source := s.Nodes[s.shared]
	own := map[string]bool{"localhost": true, strings.ToLower(source.Hostname): true}
	if source.Conf != nil {
		for _, n := range source.Conf.Nodes {
			own[strings.ToLower(n.Name)] = true
			for _, address := range n.Links {
				own[address] = true
			}
		}
	}
	for _, options := range source.guestOptions() {
		for _, p := range options {
			own[strings.Split(p["ip"], "/")[0]], own[strings.Split(p["ip6"], "/")[0]] = true, true
		}
	}
	delete(own, "")
	return own
}
