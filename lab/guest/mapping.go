package guest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/internal/pvecfg"
)

// mapping is the resource mapping behind a device of a machine.
type mapping struct {
	name  string
	nodes []string
	live  bool
}

// mappingOf reads the mapping that a device option names.
func (a *actor) mappingOf(conf *Config, key string) mapping {
	opts := pvecfg.Properties(conf.Values[key])
	m := mapping{name: cmp.Or(opts["mapping"], opts["dirid"], opts[""])}
	file := map[string]string{"hostpci": "pci", "usb": "usb", "virtiofs": "directory"}[strings.TrimRight(key, "0123456789")]
	content, _ := a.view.ReadFile("/etc/pve/mapping/" + file + ".cfg") // without the file, no node has the device
	for section := range strings.SplitSeq(string(content), "\n\n") {
		name, body, _ := strings.Cut(strings.TrimSpace(section), "\n")
		if name != m.name {
			continue
		}
		for line := range strings.Lines(body) {
			switch option, value, _ := strings.Cut(strings.TrimSpace(line), " "); option {
			case "map":
				m.nodes = append(m.nodes, pvecfg.Properties(value)["node"])
			case "live-migration-capable":
				m.live = value != "0"
			}
		}
	}
	return m
}

// findMappings fails if the mapping of a device has no entry for the node (qemu-server, PCI.pm, USB.pm and Virtiofs.pm).
func (a *actor) findMappings(conf *Config) error {
	for _, key := range slices.Sorted(maps.Keys(conf.Values)) {
		isMapped := strings.HasPrefix(key, "virtiofs") || pvecfg.Properties(conf.Values[key])["mapping"] != ""
		if !isMapped {
			continue
		}
		if m := a.mappingOf(conf, key); !slices.Contains(m.nodes, a.name) {
			return fmt.Errorf("%s: device mapping not found for '%s'", key, m.name)
		}
	}
	return nil
}

// unmapped are the devices whose mapping has no entry for a node.
func (a *actor) unmapped(conf *Config, keys []string, node string) []string {
	return slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return slices.Contains(a.mappingOf(conf, key).nodes, node) })
}

// notLive are the mapped devices that cannot migrate while their machine runs.
func (a *actor) notLive(conf *Config, keys []string) []string {
	return slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return a.mappingOf(conf, key).live })
}
