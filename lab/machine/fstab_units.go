package machine

import (
	"context"
	"fmt"
	"strings"
)

const (
	fstabGenerator = "/systemd/system-generators/systemd-fstab-generator"
	// generatorLimit is when systemd gives up on its generators. The reload succeeds, without the units that they owe.
	generatorLimit = "90"
)

// reload is daemon-reload. A generator in /run or /etc takes the place of the system's.
func (s *systemctl) reload() int {
	const dir = "/run/systemd/generator"
	m := s.p.Machine
	_ = m.FS.RemoveAll(dir) // like systemd, the lab goes on if it cannot write
	_ = m.FS.MkdirAll(dir, 0o755)
	for _, root := range []string{"/run", "/etc", "/usr/lib"} {
		if _, err := m.FS.Stat(root + fstabGenerator); err == nil {
			s.p.Run(s.ctx, "timeout", "-s", "KILL", generatorLimit, root+fstabGenerator, dir)
			break
		}
	}
	_ = m.FS.WriteFile("/run/systemd/systemd-units-load", nil, 0o444) // only its time matters
	return m.loadUnitFiles()
}

// runFstabGenerator writes a unit for each entry of /etc/fstab, after a look at its mount point. The lab's systemd does
// not start them.
func runFstabGenerator(ctx context.Context, p *Proc) int {
	if len(p.Args()) == 0 {
		return p.Fail(1, "This program takes one or three arguments.")
	}
	m, dir := p.Machine, p.Args()[0]+"/"
	table, _ := m.FS.ReadFile("/etc/fstab") // it need not exist
	device := strings.NewReplacer("UUID=", "/dev/disk/by-uuid/", "LABEL=", "/dev/disk/by-label/")
	escape := strings.NewReplacer("-", `\x2d`, " ", `\x20`, "/", "-")
	for line := range strings.Lines(string(table)) {
		f := strings.Fields(line)
		if len(f) < 4 || strings.HasPrefix(f[0], "#") || !strings.HasPrefix(f[1], "/") || f[1] == "/" {
			continue
		}
		where := strings.ReplaceAll(f[1], `\040`, " ")
		if !p.awaitShare(ctx, where) {
			return 1
		}
		unit := fmt.Appendf(nil, "[Mount]\nWhat=%s\nWhere=%s\nType=%s\nOptions=%s\n", device.Replace(f[0]), where, f[2], f[3])
		_ = m.FS.WriteFile(dir+escape.Replace(where[1:])+".mount", unit, 0o644)
	}
	return 0
}
