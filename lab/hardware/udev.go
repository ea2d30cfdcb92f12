package hardware

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
)

const netDir = "/sys/class/net/"

// linkDirs hold .link files. Of files with one name, the last counts.
var linkDirs = []string{"/usr/lib/systemd/network/", "/usr/local/lib/systemd/network/", "/etc/systemd/network/"}

// cardMAC differs between machines, because a neighbour is recognised by it.
func cardMAC(m *machine.Machine, slot int) string {
	sum := crc32.ChecksumIEEE([]byte(m.Name()))
	return fmt.Sprintf("3c:ec:%02x:%02x:%02x:%02x", byte(sum>>16), byte(sum>>8), byte(sum), slot)
}

func installerPin(slot int) string { return fmt.Sprintf("%s50-pmx-nic%d.link", linkDirs[1], slot) }

func (s *Startup) linkFile(slot int, name string) string {
	return "[Match]\nMACAddress=" + cardMAC(s.m, slot) + "\nType=ether\n\n[Link]\nName=" + name + "\n"
}

// pathName is a NIC's name by its place. The driver of newer kernels adds the port.
func pathName(slot int, kernel string) string {
	if compareKernels(kernel, "6.14") >= 0 {
		return fmt.Sprintf("enp24s0f%dnp%[1]d", slot)
	}
	return fmt.Sprintf("enp24s0f%d", slot)
}

// installCards gives each bridge its NIC, with a pinned name.
func (s *Startup) installCards() error {
	err := s.write(linkDirs[0]+"99-default.link", "[Match]\nOriginalName=*\n\n[Link]\nNamePolicy=keep kernel database onboard slot path\n")
	for slot := range s.m.Interfaces() {
		s.cards = append(s.cards, fmt.Sprintf("nic%d", slot))
		err = errors.Join(err, s.pinCard(slot))
	}
	return err
}

// pinCard shows a NIC, and pins its name.
func (s *Startup) pinCard(slot int) error {
	name := s.cards[slot]
	err := errors.Join(s.m.FS.MkdirAll(netDir+name+"/device", 0o755), s.write(netDir+name+"/address", cardMAC(s.m, slot)+"\n"), s.write(installerPin(slot), s.linkFile(slot, name)))
	return errors.Join(err, backdate(s.m, installerPin(slot), linkDirs[1]))
}

func (s *Startup) cardNames() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.cards)
}

func (s *Startup) renameCard(slot int, name string) error {
	s.mu.Lock()
	old := s.cards[slot]
	s.cards[slot] = name
	s.mu.Unlock()
	return s.m.FS.Rename(netDir+old, netDir+name)
}

// link is the first file that matches a NIC, and the name in it; "" if it leaves that to a policy.
func (s *Startup) link(slot int) (file, name string) {
	files := map[string]string{}
	for _, dir := range linkDirs {
		list, _ := s.m.FS.ReadDir(dir) // it need not exist
		for _, entry := range list {
			if strings.HasSuffix(entry.Name, ".link") {
				files[entry.Name] = dir + entry.Name
			}
		}
	}
	for _, base := range slices.Sorted(maps.Keys(files)) {
		keys, section := map[string]string{}, ""
		for line := range strings.Lines(s.read(files[base])) {
			if key, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok {
				keys[section+key] = value
			} else if strings.HasPrefix(key, "[") {
				section = key
			}
		}
		if keys["[Match]OriginalName"] == "*" || cmp.Or(keys["[Match]PermanentMACAddress"], keys["[Match]MACAddress"]) == cardMAC(s.m, slot) {
			return files[base], keys["[Link]Name"]
		}
	}
	return "", ""
}

// nameCards is udev at boot.
func (s *Startup) nameCards(kernel string) error {
	for slot, old := range s.cardNames() {
		_, name := s.link(slot)
		if name = cmp.Or(name, s.defaultName(slot, kernel)); name == old {
			continue
		}
		if strings.Contains(s.read(interfacesFile), "bridge-ports "+old+"\n") {
			return fmt.Errorf("bridge port %s does not exist: the NIC is named %s", old, name)
		}
		if err := s.renameCard(slot, name); err != nil {
			return err
		}
	}
	return nil
}

func (s *Startup) udevadm(ctx context.Context, p *machine.Proc) int {
	args := slices.DeleteFunc(slices.Clone(p.Args()), func(arg string) bool { return strings.HasPrefix(arg, "--action=") })
	if slices.Contains(args, "--version") {
		systemd, _ := s.m.Installed("systemd")
		version, _, _ := strings.Cut(systemd.Version, ".")
		p.Println(version)
	}
	if slices.Contains(args, "--version") || slices.Contains(args, "settle") { // no event is ever pending
		return 0
	}
	if len(args) == 4 && slices.Equal(args[:3], []string{"info", "-q", "property"}) {
		return s.udevInfo(ctx, p, args[3])
	}
	if len(args) != 3 || args[0] != "test-builtin" {
		return machine.Omitted(ctx, p)
	}
	present := strings.TrimPrefix(args[2], netDir)
	switch slot := slices.Index(s.cardNames(), present); {
	case slot < 0:
		return p.Fail(1, "Failed to open device '%s': No such device", args[2])
	case args[1] == "net_id":
		p.Printf("%s", s.offeredNames(slot))
	case args[1] == "net_setup_link":
		if file, name := s.link(slot); file != "" {
			p.Printf("ID_NET_LINK_FILE=%s\nID_NET_NAME=%s\n", file, cmp.Or(name, present)) // the policy "keep"
		}
	default:
		return p.Fail(1, "%s is not simulated", args[1])
	}
	return 0
}

// offeredNames are the properties with the names that udev's policies offer for a NIC.
func (s *Startup) offeredNames(slot int) string {
	mac := strings.ReplaceAll(cardMAC(s.m, slot), ":", "")
	return "ID_NET_NAME_MAC=enx" + mac + "\nID_NET_NAME_PATH=" + s.defaultName(slot, s.m.Kernel()) + "\n"
}

// udevInfo prints what udev knows of a NIC. The hardware database has no name for any of the lab's, as for nearly all
// real ones. Other devices are not simulated.
func (s *Startup) udevInfo(ctx context.Context, p *machine.Proc, device string) int {
	name, isLink := strings.CutPrefix(device, netDir)
	slot := slices.Index(s.cardNames(), name)
	if _, err := p.View().Stat(device); isLink && err != nil {
		return pvetool.Die(p, 1, "Unknown device %q: No such device", device)
	}
	if !isLink || slot < 0 {
		return machine.Omitted(ctx, p)
	}
	p.Printf("DEVPATH=/devices/pci0000:17/0000:17:00.0/0000:18:00.%d/net/%s\n", slot, name)
	p.Printf("INTERFACE=%s\nSUBSYSTEM=net\nID_BUS=pci\n%s", name, s.offeredNames(slot))
	return 0
}
