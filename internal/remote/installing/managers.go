package installing

import (
	"path"
	"slices"
	"strings"
	"unicode"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// managers are the programs that install packages, as the kernel names their processes: by at most 15 characters.
var managers = []string{
	"apt", "apt-get", "aptitude", "aptitude-curses", "nala", "dpkg", "dpkg-reconfigur", "unattended-upgr", "do-release-upgr",
	"pveupgrade", "dnf", "dnf-3", "dnf4", "dnf5", "dnf-automatic", "microdnf", "tdnf", "yum", "rpm", "zypper", "Zypp-main",
	"apk", "pacman", "emerge", "opkg", "xbps-install", "xbps-remove", "nixos-rebuild",
}

const nameLength = 15

// namesManager reports whether a word in the arguments of a running ssh is the name or path of a package manager.
func namesManager(texts []string) bool {
	separates := func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(";&|()'\"`", r) }
	for _, text := range texts {
		for word := range strings.FieldsFuncSeq(text, separates) {
			name := path.Base(word)
			if slices.Contains(managers, name[:min(len(name), nameLength)]) {
				return true
			}
		}
	}
	return false
}

// installs reports whether a process may be changing packages. In doubt it is.
func (p Process) installs() bool {
	switch p.Name {
	case "ssh": // it carries the output of a program on another host
		return namesManager(p.args)
	case "apt", "apt-get":
		return aptVerb(p.args) != "update" // one that hangs on a mirror would keep its lock
	default:
		return slices.Contains(managers, p.Name)
	}
}

// aptVerb is the first of apt's arguments that is neither an option nor the setting of one.
func aptVerb(args []string) string {
	return lists.First(args, func(arg string) bool { return !strings.HasPrefix(arg, "-") && !strings.Contains(arg, "=") })
}

// InGroup is a shell command that succeeds if a process group has a package manager. It leaves apt out, which may only be
// refreshing its lists, and changes nothing in its first moments.
func InGroup(group string) string {
	others := lists.Without(managers, "apt", "apt-get")
	return `grep -sqE "^[0-9]+ \((` + strings.Join(others, "|") + `)\) [^Z] [0-9]+ ` + group + ` " /proc/[0-9]*/stat`
}

// InSession is a shell command that succeeds if a session has a package manager. apt counts, since its dpkg has a
// session of its own.
func InSession(session string) string {
	names := strings.Join(managers, "|")
	return `grep -sqE "^[0-9]+ \((` + names + `)\) [^Z] [0-9]+ [0-9]+ ` + session + ` " /proc/[0-9]*/stat`
}
