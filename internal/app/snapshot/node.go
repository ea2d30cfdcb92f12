package snapshot

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/pkgarchive"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// efiCommand says whether proxmox-boot-tool keeps EFI system partitions (reference §7.4).
var efiCommand = transport.Command{Script: "if [ -s /etc/kernel/proxmox-boot-uuids ]; then echo efi; fi", Timeout: 30 * time.Second}

// readNode reads what a node alone knows. What could not be read is told.
func readNode(ctx context.Context, name, address string, conn transport.Conn, surveys []major.Survey) (n Node, running map[int]guest.Kind, disks *ceph.Node, notes []string) {
	n = Node{Name: name, Address: address}
	s := pve.ReadNode(ctx, name, conn, pve.Options{})
	if s.Err != nil {
		return n, nil, nil, []string{s.Err.Error()}
	}
	n.Online, n.Kernel, n.CPUs, n.Memory = true, s.Kernel, s.CPUs, s.MemoryTotal
	if n.Address == "" && len(s.HostnameAddrs) > 0 {
		n.Address = s.HostnameAddrs[0].String()
	}
	n.Version = s.Version()
	n.Interfaces = interfacesOf(s.Interfaces)
	g := guest.ReadNode(ctx, name, conn)
	if g.Err != nil {
		notes = append(notes, g.Err.Error())
	} else {
		running = g.Running
	}
	n.CPUVendor, n.CPUModel, n.CPUFlags = g.Vendor, g.Model, slices.Sorted(maps.Keys(g.Flags))
	if disks = ceph.ReadNode(ctx, name, conn); disks.Err != nil {
		notes = append(notes, disks.Err.Error())
		disks = nil
	} else {
		n.Disks = disksOf(disks)
	}
	if r, err := conn.Run(ctx, efiCommand); err == nil {
		n.EFI = strings.TrimSpace(r.Out()) == "efi"
	}
	commands := []transport.Command{packages.Probe(), pkgarchive.Probe()}
	if len(surveys) > 0 && pve.Major(n.Version) == 8 {
		commands = append(commands, UpgradeCommands(surveys)...)
	}
	results, err := conn.Batch(ctx, commands)
	if err != nil {
		return n, running, disks, append(notes, fmt.Sprintf("the packages of %s could not be read: %v", name, err))
	}
	if len(results) > 2 {
		n.Upgrade = ParseUpgrade(surveys, results[2:])
		for _, subject := range n.Upgrade.Unread {
			notes = append(notes, fmt.Sprintf("%s: the %s could not be examined (see why: pxrun plan major_upgrade)", name, subject))
		}
	}
	p, err := packages.Read(results[0])
	if err != nil {
		notes = append(notes, fmt.Sprintf("the packages of %s could not be read: %v", name, err))
	}
	n.packages(p)
	kept, err := pkgarchive.Read(results[1])
	if err != nil {
		notes = append(notes, fmt.Sprintf("%s: %v", name, err))
	}
	records, versions := kept.Outline()
	n.WayBack = records
	if len(records) > 0 && len(running) > 0 {
		n.Machines, _ = guest.MachinesOn(ctx, conn, name) // a snapshot can do without them
	}
	maps.Copy(n.Packages, versions)
	if n.Progress, err = readProgress(ctx, conn); err != nil {
		notes = append(notes, fmt.Sprintf("the unfinished work on %s could not be read: %v", name, err))
	}
	return n, running, disks, notes
}

// packages takes the state of the packages.
func (n *Node) packages(p packages.State) {
	n.Packages = map[string]string{}
	maps.Copy(n.Packages, p.Installed)
	if name := "libpve-storage-perl"; p.Versions[name] != "" { // it decides which Ceph clients work
		n.Packages[name] = p.Versions[name]
	}
	for _, c := range slices.Concat(p.Upgrade.Installs, p.Upgrade.Removes) {
		n.Updates = append(n.Updates, Update{Name: c.Name, From: c.From, To: c.To, Origin: c.Origin})
		if c.From != "" {
			n.Packages[c.Name] = c.From
		}
	}
	n.Lists, n.Unknown = int64(p.ListAge/time.Second), p.Unknown
	const ever = 10 * 365 * 24 * time.Hour
	if p.ListAge > ever { // they are from before the last change of the sources
		n.Lists = NoLists
	}
	n.Kernels, n.Pin, n.NextPin, n.Subscribed = p.Boot.Kernels, p.Boot.Pin, p.Boot.OneShotPin, p.Subscribed
	n.Sources = map[string]string{}
	for path, text := range p.Files {
		if kept := keepSource(text); strings.TrimSpace(kept) != "" {
			n.Sources[path] = kept
		}
	}
}

// made are interfaces that guests and firewalls make.
var made = lazy.Compile(`^(lo|tap\d+i\d+|veth\d+i\d+|fwbr\d+i\d+|fwpr\d+p\d+|fwln\d+[io]\d+)(@.*)?$`)

func interfacesOf(list []pve.Interface) []Interface {
	var out []Interface
	for _, i := range list {
		if made.MatchString(i.Name) {
			continue
		}
		one := Interface{Name: i.Name, MTU: i.MTU}
		for _, a := range i.Addrs {
			if !a.Addr().IsLinkLocalUnicast() {
				one.Addresses = append(one.Addresses, a.String())
			}
		}
		out = append(out, one)
	}
	return out
}

// guestFiles notes which nodes have the files that the options of guests need.
func (r *reader) guestFiles(ctx context.Context, configs []byte) {
	site := guest.Site{
		Guests: guest.ParseConfigs(configs), Storages: storage.ParseStorages([]byte(r.Files["storage.cfg"])), Nodes: map[string]*guest.Node{},
	}
	conns := map[string]transport.Conn{}
	for i, n := range r.Nodes {
		if n.Online {
			site.Nodes[n.Name], conns[n.Name] = &guest.Node{}, r.conns[i]
		}
	}
	site.ReadFiles(ctx, func(_ context.Context, name string) (transport.Conn, error) { return conns[name], nil })
	for i := range r.Nodes {
		n, read := &r.Nodes[i], site.Nodes[r.Nodes[i].Name]
		if read != nil && read.FilesErr != nil {
			r.note("the files that guests need could not be read on %s: %v", n.Name, read.FilesErr)
		}
		if read == nil || len(read.Files) == 0 {
			continue
		}
		n.Files = map[string]string{}
		for path, text := range read.Files {
			n.Files[HideSnippets(path)] = text
		}
	}
}
