package machine

import (
	"fmt"
	"strings"
)

// generateMounts is systemd-fstab-generator: it writes a unit for each entry of /etc/fstab. The lab's systemd does not
// start them.
func (m *Machine) generateMounts() {
	const dir = "/run/systemd/generator/"
	// Like systemd, the lab goes on if /etc/fstab is missing or a unit cannot be written.
	table, _ := m.FS.ReadFile("/etc/fstab")
	_ = m.FS.RemoveAll(dir)
	_ = m.FS.MkdirAll(dir, 0o755)
	device := strings.NewReplacer("UUID=", "/dev/disk/by-uuid/", "LABEL=", "/dev/disk/by-label/")
	escape := strings.NewReplacer("-", `\x2d`, " ", `\x20`, "/", "-")
	for line := range strings.Lines(string(table)) {
		f := strings.Fields(line)
		if len(f) < 4 || strings.HasPrefix(f[0], "#") || !strings.HasPrefix(f[1], "/") || f[1] == "/" {
			continue
		}
		where := strings.ReplaceAll(f[1], `\040`, " ")
		unit := fmt.Appendf(nil, "[Mount]\nWhat=%s\nWhere=%s\nType=%s\nOptions=%s\n", device.Replace(f[0]), where, f[2], f[3])
		_ = m.FS.WriteFile(dir+escape.Replace(where[1:])+".mount", unit, 0o644)
	}
}
