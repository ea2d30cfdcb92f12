package generator

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// The paths of a program. Files are regular files or absent, and so is inFolder.
const (
	root     = "/srv/program/"
	folder   = root + "d"
	inFolder = folder + "/x"
	// actionLog gets a line "TASK HOST WORD" from each command. No task reads it.
	actionLog = "/srv/actions"
)

// The system account of a program.
const (
	accountName  = "svc"
	accountShell = "/usr/sbin/nologin"
)

// The package that a program may install. Each host needs its file.
const (
	PackageName = "program-tool"
	PackageFile = "/srv/apt/" + PackageName + "_1.0_all.deb"
)

// Sources are the files that have to be beside the runbook and the playbook, by path.
var Sources = map[string]string{"deep/x": "red\n", "deep/sub/y": "green\n", "flat/x": "blue\n"}

var (
	homes = []string{"/srv/home1", "/srv/home2"}
	// filesOf is a variable of each host.
	filesOf       = map[string][]string{"h1": {"b"}, "h2": {"c", "a"}, "h3": {"a", "b"}}
	peerOf        = map[string]string{"h1": "h2", "h2": "h3", "h3": "h1"}
	symbolicModes = []string{"u+x", "go-r", "g=u,o=", "u=rwX,g=rX,o=", "a+rX"}
	files         = []string{"a", "b", "c"}
	words         = []string{"red", "green", "blue"}
	fileModes     = []string{"0644", "0600", "0755"}
	folderModes   = []string{"0755", "0750"}
)

// setup draws a script that replaces whatever an earlier program left on a host, pxrun's own notes included.
func (d *drawer) setup() string {
	lines := []string{"set -e", "umask 022", "rm -rf /var/lib/pxrun " + root, "mkdir -p " + root, ": >" + actionLog}
	for _, name := range files {
		if d.chance(65) {
			content := pick(d, words) + pick(d, []string{`\n`, `\n`, `\nkey=red\n`, `\nblue\nkey=green\n`})
			lines = append(lines, fmt.Sprintf("printf '%s' >%s", content, root+name))
			lines = append(lines, fmt.Sprintf("chmod %s %s", pick(d, fileModes), root+name))
		}
	}
	if d.chance(60) {
		lines = append(lines, fmt.Sprintf("mkdir -m %s %s", pick(d, folderModes), folder))
		if d.chance(30) {
			lines = append(lines, "echo red >"+inFolder)
		}
	}
	if d.extra(30) {
		lines = append(lines, "mkdir -p "+folder+"/sub", "echo old >"+folder+"/sub/"+pick(d, []string{"y", "z"}))
	}
	lines = append(lines, fmt.Sprintf("if id %[1]s; then userdel %[1]s; fi", accountName), "rm -rf "+strings.Join(homes, " "))
	if d.extra(25) {
		lines = append(lines, fmt.Sprintf("useradd -r -u 901 -M -d %s -s /bin/sh -G adm %s", homes[0], accountName))
	}
	if !d.basic {
		lines = append(lines, "chmod 666 "+actionLog, fmt.Sprintf("if dpkg-query -W %[1]s; then apt-get -y purge %[1]s; fi", PackageName))
	}
	return strings.Join(lines, "\n")
}

// Inspect is a shell script that prints the state of a host, for ParseState.
const Inspect = `for p in $(find ` + root + ` -mindepth 1 | sort); do
  stat -c '%n %a %U %F' "$p"
  if [ -f "$p" ]; then sed 's/^/    /' "$p"; fi
done
getent passwd ` + accountName + ` && id ` + accountName + `
stat -c '%n %u %g' /srv/home? 2>/dev/null
dpkg-query -W ` + PackageName + ` 2>/dev/null
echo ==
cat ` + actionLog

// State is what a program can change on a host.
type State struct {
	// Files lists each path with its mode, owner, type and content, and then the system account and the package.
	Files string
	// Actions are the lines of the action log.
	Actions []string
}

// ParseState reads the output of Inspect.
func ParseState(output string) State {
	listing, log, _ := strings.Cut(output, "==\n")
	state := State{Files: listing}
	for line := range strings.Lines(log) {
		state.Actions = append(state.Actions, strings.TrimSpace(line))
	}
	return state
}

var debugValue = regexp.MustCompile(`debug:[\w:=-]+:end`)

// DebugValues finds what debug tasks have printed, sorted and without repeats.
func DebugValues(output string) []string {
	values := debugValue.FindAllString(output, -1)
	slices.Sort(values)
	return slices.Compact(values)
}
