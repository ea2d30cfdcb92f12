package updates

import "math"

const espList = "/etc/kernel/proxmox-boot-uuids"

// FillESP leaves 20 MiB on the host's EFI system partitions, and gives it one if it has none. undo frees the space again.
func (n *Node) FillESP() (undo func() error, err error) {
	if list, _ := n.Machine.FS.ReadFile(espList); len(list) == 0 { // the file need not exist
		if err := n.Machine.FS.WriteFile(espList, []byte("3C2A-91F4\n"), 0o644); err != nil {
			return nil, err
		}
	}
	if _, err := n.FillBoot(math.MaxInt64); err != nil { // kernels have their real sizes only on such a /boot
		return nil, err
	}
	free := func() {}
	if n.FillPartitions != nil {
		free = n.FillPartitions(20 << 20)
	}
	return func() error { free(); return nil }, nil
}
