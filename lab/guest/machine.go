package guest

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// machineType is a type such as pc-q35-10.0+pve1. version is "" for the latest.
type machineType struct {
	board, version string
	revision       int
}

func (m machineType) String() string {
	return fmt.Sprintf("pc-%s-%s+pve%d", m.board, m.version, m.revision)
}

// parseMachine reads the option machine of a config or of a start.
func parseMachine(option string) machineType {
	m := machineType{board: "i440fx"}
	for part := range strings.SplitSeq(option, ",") {
		part = strings.TrimSuffix(strings.TrimPrefix(part, "type="), ".pxe")
		if strings.Contains(part, "=") {
			continue
		}
		name, revision, _ := strings.Cut(part, "+pve")
		m.revision, _ = strconv.Atoi(revision)
		if strings.Contains(name, "q35") {
			m.board = "q35"
		}
		if strings.Contains(name, ".") {
			m.version = name[strings.LastIndex(name, "-")+1:]
		}
	}
	return m
}

// highestRevision is the last revision of a machine version that the node's qemu-server has.
func (h *Host) highestRevision(version string) (n int) {
	brought := map[string][]string{"4.1": {"6", "6"}, "9.2": {"8.3.10"}, "10.0": {"9.0.20"}, "11.0": {"9.1.18", "9.2.0"}}
	for _, since := range brought[version] {
		if h.hasQemuServer(since) {
			n++
		}
	}
	return n
}

// machineOf is the type that a VM starts with. forced is that of the source of a migration, or "".
func (h *Host) machineOf(c *Config, forced string) machineType {
	m := parseMachine(cmp.Or(forced, c.Values["machine"]))
	if m.version == "" {
		m.version = h.qemuVersion()
		m.revision = h.highestRevision(m.version)
	}
	return m
}

// canRun fails for a type that the node's QEMU or qemu-server lacks.
func (h *Host) canRun(m machineType) error {
	var lacking string
	switch highest := h.highestRevision(m.version); {
	case older(h.qemuVersion(), m.version):
		lacking = fmt.Sprintf("Installed QEMU version '%s'", h.qemuVersion())
	case m.revision > highest:
		lacking = fmt.Sprintf("Installed qemu-server (max feature level for %s is pve%d)", m.version, highest)
	default:
		return nil
	}
	return fmt.Errorf("%s is too old to run machine type '%s', please upgrade node '%s'", lacking, m, h.name)
}
