package guest

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// RunningFunc defines the shell function running_guests, which prints one line for each guest that runs on the node ("vm:100",
// "ct:200"; a line may repeat) and fails if it cannot tell. Every script that needs to know starts with it.
//
// It applies Proxmox VE's own tests without starting Perl:
//   - A VM runs if the process in its pid file has that pid file among its arguments (qemu-server 8.4 to 9.2.6, QemuServer/Helpers.pm,
//     vm_running_locally). A killed VM leaves the file behind, and the process is not called kvm for other architectures. Other pid files
//     there are not guests: -1 is pvestatd probing CPU flags, and swtpm and the storage daemon have their own.
//   - A container runs if its command socket exists (pve-container 5.3 to 6.1.10, LXC.pm, list_active_containers). Its cgroup proves
//     nothing: it is elsewhere with cgroup v1, and outlives a container that was killed.
//
// The exit status of grep is useless, since stale pid files name missing processes. The header of the last file shows that it read them all.
var RunningFunc = "running_guests() (" + RunningScript + "\n)\n"

//go:embed running.sh
var runningFile string

// RunningScript is the body of that function, for a read that needs no subshell.
var RunningScript = shellfile.Fill(runningFile)

// listRunning ends with a line of its own, so that output that was cut off is not taken for an empty node.
var listRunning = RunningScript + " && echo end"

// listRunningOf is listRunning for some guests, so that its cost does not grow with the others.
func listRunningOf(guests []Guest) string {
	files, sockets := "", ""
	for _, g := range guests {
		if g.Kind == CT {
			sockets += fmt.Sprintf(" -e /lxc/%d/", g.ID)
		} else {
			files += fmt.Sprintf(" /run/qemu-server/%d.pid", g.ID)
		}
	}
	source := `echo "Num "`
	if sockets != "" {
		source = `grep -aF -e "Num "` + sockets + " /proc/net/unix"
	}
	return strings.NewReplacer(" /run/qemu-server/[1-9]*.pid", files, "$(grep", "$("+source+" | grep", "/proc/net/unix", "-").Replace(listRunning)
}

var errRunningUnknown = errors.New("cannot determine which guests are running")

// ReadRunning asks a node which guests run on it. It is cheaper than ReadNode, and meant for polling.
func ReadRunning(ctx context.Context, node string, conn transport.Conn) (map[int]Kind, error) {
	return readRunning(ctx, node, conn, listRunning)
}

// Runs asks a guest's node whether it runs.
func Runs(ctx context.Context, conn transport.Conn, g Guest) (bool, error) {
	running, err := readRunning(ctx, g.Node, conn, listRunningOf([]Guest{g}))
	return running[g.ID] != "", err
}

func readRunning(ctx context.Context, node string, conn transport.Conn, script string) (map[int]Kind, error) {
	r, err := conn.Run(ctx, transport.Command{Script: script, Timeout: 2 * readSeconds * time.Second})
	if err != nil {
		return nil, fmt.Errorf("cannot read the guests of %s: %w", node, err)
	}
	return parseRunning(node, r.Stdout, r.Exit)
}

func parseRunning(node string, out []byte, exit int) (map[int]Kind, error) {
	running, complete := map[int]Kind{}, false
	for line := range strings.Lines(string(out)) {
		kind, number, _ := strings.Cut(strings.TrimSpace(line), ":")
		complete = complete || kind == "end"
		if id, err := strconv.Atoi(number); err == nil && (Kind(kind) == VM || Kind(kind) == CT) {
			running[id] = Kind(kind)
		}
	}
	if !complete || exit != 0 {
		return running, fmt.Errorf("%s: %w", node, errRunningUnknown)
	}
	return running, nil
}
