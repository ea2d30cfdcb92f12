package hardware

import (
	"errors"
	"slices"
	"strings"
)

// AddBridgePort gives the node a NIC that udev's default rules name, and that its first bridge needs.
func (s *Startup) AddBridgePort(name string) error {
	s.mu.Lock()
	slot := slices.Index(s.cards, name)
	if slot < 0 {
		slot, s.cards = len(s.cards), append(s.cards, name)
	}
	s.mu.Unlock()
	config := strings.Replace(s.read(interfacesFile), "\tbridge-stp", "\tbridge-ports "+name+"\n\tbridge-stp", 1)
	defer s.adopt()
	s.defaultNames.Store(slot, name)
	return errors.Join(s.m.FS.MkdirAll(netDir+name+"/device", 0o755), s.write(netDir+name+"/address", cardMAC(s.m, slot)+"\n"), s.write(interfacesFile, config))
}

// defaultName is what udev calls a NIC that no .link file names.
func (s *Startup) defaultName(slot int, kernel string) string {
	stored, _ := s.defaultNames.Load(slot)
	if name, ok := stored.(string); ok {
		return name
	}
	return pathName(slot, kernel)
}
