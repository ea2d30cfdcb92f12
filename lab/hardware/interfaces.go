package hardware

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/machine"
)

// interfacesFile says what networking brings up at the start of a machine.
const interfacesFile = "/etc/network/interfaces"

// InstallInterfaces writes down the interfaces that a node has, as the installer does. What is done to them later, a new name of a
// card for one, is not written there.
func InstallInterfaces(m *machine.Machine) error {
	var b strings.Builder
	b.WriteString("auto lo\niface lo inet loopback\n")
	for i, one := range m.Interfaces() {
		fmt.Fprintf(&b, "\niface nic%d inet manual\n\nauto %s\niface %s inet ", i, one.Name, one.Name)
		if len(one.Addrs) == 0 {
			b.WriteString("manual\n")
		} else {
			b.WriteString("static\n")
		}
		for _, a := range one.Addrs {
			fmt.Fprintf(&b, "\taddress %s\n", a)
		}
		fmt.Fprintf(&b, "\tbridge-ports nic%d\n\tbridge-stp off\n\tbridge-fd 0\n", i)
	}
	b.WriteString("\nsource /etc/network/interfaces.d/*\n")
	if err := m.FS.MkdirAll("/etc/network/interfaces.d", 0o755); err != nil {
		return err
	}
	err := m.FS.WriteFile(interfacesFile, []byte(b.String()), 0o644)
	return errors.Join(err, backdate(m, interfacesFile, interfacesFile+".d"))
}

// backdate makes files older than the machine's boot, as those of the installer are.
func backdate(m *machine.Machine, names ...string) (err error) {
	installed := m.Now().Add(-m.Uptime() - time.Hour)
	for _, name := range names {
		err = errors.Join(err, m.FS.Chtimes(name, installed, installed))
	}
	return err
}

// configured are the addresses of the interfaces that the file brings up.
func (s *Startup) configured() map[string][]netip.Prefix {
	all, auto, stanza := map[string][]netip.Prefix{}, []string{}, ""
	for line := range strings.Lines(s.read(interfacesFile)) {
		switch f := strings.Fields(line); {
		case len(f) < 2:
		case f[0] == "auto":
			auto = append(auto, f[1:]...)
		case f[0] == "iface":
			stanza = f[1]
		case f[0] == "address":
			if address, err := netip.ParsePrefix(f[1]); err == nil {
				all[stanza] = append(all[stanza], address)
			}
		}
	}
	maps.DeleteFunc(all, func(name string, _ []netip.Prefix) bool { return !slices.Contains(auto, name) })
	return all
}

// startNetwork is pvenetcommit.service and networking.service. Of the configuration it applies the addresses that have
// changed since the last boot, so that what a fault has done to an interface stays.
func (s *Startup) startNetwork() error {
	if staged := interfacesFile + ".new"; s.loader.exists(staged) {
		if err := s.m.FS.Rename(staged, interfacesFile); err != nil {
			return err
		}
	}
	wanted, list := s.configured(), s.m.Interfaces()
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, one := range list {
		if !slices.Equal(wanted[one.Name], s.addresses[one.Name]) {
			list[i].Addrs = wanted[one.Name]
			s.m.SetInterfaces(list)
		}
	}
	s.addresses = wanted
	return nil
}
