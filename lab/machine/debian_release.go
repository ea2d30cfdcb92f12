package machine

import (
	"errors"
	"fmt"

	"github.com/pxrun/pxrun/lab/releases"
)

// Debian is the codename of the installed release.
func (m *Machine) Debian() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.opt.Codename
}

// BootedDebian is the codename of the release that was installed at the last boot.
func (m *Machine) BootedDebian() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.upgradedFrom != "" {
		return m.upgradedFrom
	}
	return m.opt.Codename
}

// SetDebian makes the machine name another release, as unpacking its base-files does.
func (m *Machine) SetDebian(codename string) error {
	booted := m.BootedDebian()
	m.mu.Lock()
	m.upgradedFrom, m.opt.Codename = booted, codename
	m.mu.Unlock()
	return errors.Join(
		m.FS.WriteFile("/etc/os-release", []byte(osRelease(codename)), 0o644),
		m.FS.WriteFile("/etc/debian_version", []byte(releases.OnSuite(codename).Debian+".2\n"), 0o644))
}

func osRelease(codename string) string {
	return fmt.Sprintf(`PRETTY_NAME="Debian GNU/Linux %[1]s (%[2]s)"
NAME="Debian GNU/Linux"
VERSION_ID="%[1]s"
VERSION="%[1]s (%[2]s)"
VERSION_CODENAME=%[2]s
DEBIAN_VERSION_FULL=%[1]s.2
ID=debian
HOME_URL="https://www.debian.org/"
SUPPORT_URL="https://www.debian.org/support"
BUG_REPORT_URL="https://bugs.debian.org/"
`, releases.OnSuite(codename).Debian, codename)
}
