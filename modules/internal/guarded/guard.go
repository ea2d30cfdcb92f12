package guarded

import (
	"cmp"
	_ "embed"
	"fmt"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

//go:embed guard.sh
var guardScript string

// root holds a folder for each recent trial of a node, and the links "open" and "last" to two of them.
const root = "/var/lib/pxrun/trial"

// OpenLink exists while a node has a trial that is neither confirmed nor reverted.
const OpenLink = root + "/open"

// Missing votes end a trial once it is this old. With HA, the watchdog fires 50 s after the loss at the earliest. By then the
// revert must be through, corosync must have formed again, and the HA manager must have renewed its lock.
const (
	haPatience = 15 * time.Second
	patience   = 40 * time.Second
)

// The units that finish a trial after a reboot. Local files are put back before the network starts. Those of /etc/pve need
// quorum, so the guard is started again, once there is a firewall for Rescue to stop. So it is for what Make has changed.
const (
	localBoot = `DefaultDependencies=no
After=local-fs.target pvenetcommit.service
Before=networking.service network-pre.target`
	sharedBoot = `After=pve-cluster.service pve-firewall.service proxmox-firewall.service`
	bootUnit   = `[Unit]
Description=Revert the unconfirmed %[1]s change of pxrun
ConditionPathExists=%[2]s/open/guard
%[3]s

[Service]
Type=oneshot
ExecStart=/bin/sh %[2]s/open/guard boot

[Install]
WantedBy=multi-user.target
`
)

// stage returns the commands that fill the trial's folder on a node. They change nothing else.
func (t Change) stage(id, run, node string) []transport.Command {
	order := localBoot
	if t.shared() || t.Make != nil {
		order = sharedBoot
	}
	var commands []transport.Command
	add := func(name string, content []byte) {
		commands = append(commands, transport.Command{
			Script: `mkdir -p "$1" && chmod 700 "$1" && cat >"$1/$2"`,
			Argv:   []string{root + "/" + id, name}, Stdin: content, Mutates: true,
		})
	}
	add("guard", []byte(guardScript))
	add("settings", []byte(t.settings(id, run, node)))
	add("unit", fmt.Appendf(nil, bootUnit, t.Name, root, order))
	add("activate", []byte(t.Activate+"\n"))
	add("rescue", []byte(t.Rescue+"\n"))
	add("restore", []byte(t.Restore+"\n"))
	if t.Make != nil {
		add("save", []byte(t.Save+"\n"))
	}
	if t.Snapshot != "" {
		add("snapshot", []byte(t.Snapshot))
	}
	for i, f := range t.Files {
		if f.Old != nil {
			add(fmt.Sprint("old.", i), f.Old)
		}
		if f.New != nil {
			add(fmt.Sprint("new.", i), f.New)
		}
	}
	return commands
}

// settings is the shell text that the guard reads first.
func (t Change) settings(id, run, node string) string {
	flag := map[bool]string{true: "1"}
	calls := make([]string, len(t.Files))
	for i, f := range t.Files {
		calls[i] = fmt.Sprintf(`"$1" "$2" %d %s`, i, shellescape.Quote(f.Path))
	}
	return fmt.Sprintf("id=%s name=%s run=%s node=%s\nshared=%s first=%s\nwithin=%d patience=%d ha_patience=%d\neach() { %s; }\n",
		id, t.Name, shellescape.Quote(run), shellescape.Quote(node), flag[t.shared()], flag[node == t.Nodes[0]],
		t.Within/time.Second, patience/time.Second, haPatience/time.Second, cmp.Or(strings.Join(calls, " && "), ":"))
}

// verb is a call of a trial's guard.
func verb(id string, words ...string) transport.Command {
	return transport.Command{
		Argv: append([]string{"sh", root + "/" + id + "/guard"}, words...), Mutates: words[0] != "status",
	}
}
