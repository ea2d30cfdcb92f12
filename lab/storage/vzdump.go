package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/internal/perl"
	"github.com/pxrun/pxrun/lab/internal/pvecfg"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/vfs"
)

// vzdump is the program of that name.
func (n *Node) vzdump(ctx context.Context, p *machine.Proc) int {
	if !n.n.Mounted() {
		return perl.WithoutPmxcfs(p)
	}
	known := maps.Clone(backupOptions)
	known["stdout"], known["job-id"] = pvetool.Option{Kind: pvetool.Bool}, pvetool.Option{}
	o, perr := pvetool.Parse(p.Args(), known)
	if perr != nil {
		return pvetool.Usage(p, perr, "vzdump {<vmid>} [OPTIONS]")
	}
	values := maps.Clone(o.Values)
	if len(o.Positional) > 0 {
		values["vmid"] = strings.Join(o.Positional, ",")
	}
	if len(values) == 1 && values["stop"] == "1" { // as at every shutdown; running backups are not aborted here
		return 0
	}
	if err := verify(values, true); err != nil {
		return n.exit(ctx, p, err)
	}
	id := ""
	if ids := perl.List(values["vmid"]); len(ids) == 1 {
		id = ids[0]
	}
	_, code := n.n.Tasks().Run(ctx, p, &pvetool.Task{Kind: "vzdump", ID: id, Hook: true}, func(ctx context.Context, out io.Writer) error {
		return n.backUp(ctx, p.View(), out, values)
	})
	return code
}

// runBackupJob runs a job in the background, as the scheduler does.
func (n *Node) runBackupJob(s pvetool.Section) {
	v := n.n.Machine().FS.View
	ctx := pvetool.ByDaemon(n.w.ctx, "pvescheduler")
	upid, err := n.n.Tasks().Background(ctx, &pvetool.Task{Kind: "vzdump"}, func(ctx context.Context, out io.Writer) error {
		return n.backUp(ctx, v, out, s.Values)
	})
	n.noteJob(s.ID, func(st map[string]any) {
		delete(st, "time")
		st["state"], st["upid"], st["msg"] = "stopped", upid, "OK"
		if err != nil {
			st["msg"] = err.Error()
		}
	})
}

// chosen are the guests of this node that options name.
func (n *Node) chosen(v *vfs.View, values map[string]string) ([]guestConfig, error) {
	ids, members := perl.List(values["vmid"]), pool(v, values["pool"])
	excluded := perl.List(values["exclude"])
	var out []guestConfig
	for _, g := range guests(v, anyGuest) {
		id := strconv.Itoa(g.id)
		wanted := slices.Contains(ids, id) || values["all"] == "1" && !slices.Contains(excluded, id)
		if values["pool"] != "" {
			wanted = slices.Contains(members, g.id) // whatever is excluded
		}
		if g.node == n.n.Name() && wanted {
			out = append(out, g)
		}
	}
	for _, id := range ids {
		number, _ := strconv.Atoi(id)
		if _, there := guest(v, number); !there {
			return out, fmt.Errorf("unable to find VM '%s'", id)
		}
	}
	return out, nil
}

// backUp backs guests up one after the other. One that fails does not hold up the others, but the job fails.
func (n *Node) backUp(ctx context.Context, v *vfs.View, out io.Writer, values map[string]string) error {
	id := cmp.Or(values["storage"], "local")
	s, err := readConfig(v).enabled(id, n.n.Name())
	switch {
	case err != nil:
		return fmt.Errorf("could not get storage information for '%s': %w", id, err)
	case !pvecfg.Holds(s, "backup"):
		return fmt.Errorf("could not get storage information for '%s': can't use storage type '%s' for backup", id, s.Type)
	}
	if err := n.activate(ctx, v, s); err != nil {
		return fmt.Errorf("could not activate storage '%s': %w", id, err)
	}
	fmt.Fprintln(out, "INFO: starting new backup job:", backupCommand(values))
	chosen, missing := n.chosen(v, values)
	failed := missing != nil
	if failed {
		fmt.Fprintf(out, "ERROR: Backup failed - %v\n", missing)
	}
	for _, g := range chosen {
		log := n.guestLog(v, out, g)
		log("INFO: Starting Backup of VM %d (%s)\n", g.id, g.kind)
		if values["mode"] == "stop" && isRunningContainer(v, g.id) {
			log("INFO: stopping virtual guest\n")
		}
		if err := n.backUpOne(ctx, v, s, g, values); err != nil {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			failed = true
			log("ERROR: Backup of VM %d failed - %v\n", g.id, err)
			continue
		}
		log("INFO: Finished Backup of VM %d (00:00:05)\n", g.id)
	}
	if failed {
		return errors.New("job errors")
	}
	fmt.Fprintln(out, "INFO: Backup job finished successfully")
	return nil
}

// isRunningContainer looks for the command socket of a container.
func isRunningContainer(v *vfs.View, id int) bool {
	sockets, err := v.ReadFile("/proc/net/unix")
	return err == nil && strings.Contains(string(sockets), fmt.Sprintf("/lxc/%d/command", id))
}

// backupCommand is the command line that a backup logs. It lacks the settings that only a scheduled job has.
func backupCommand(values map[string]string) string {
	words := append([]string{"vzdump"}, perl.List(values["vmid"])...)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if _, isOption := backupOptions[name]; isOption && name != "vmid" {
			words = append(words, "--"+name, values[name])
		}
	}
	return strings.Join(words, " ")
}

// guestLog starts the log of a guest's backup anew. Its lines go to the task's output too.
func (n *Node) guestLog(v *vfs.View, out io.Writer, g guestConfig) func(format string, args ...any) {
	const dir = "/var/log/vzdump"
	var text []byte
	return func(format string, args ...any) {
		line := fmt.Sprintf(format, args...)
		fmt.Fprint(out, line)
		text = fmt.Appendf(text, "%s %s", n.n.Machine().Now().Format(time.DateTime), line)
		if v.MkdirAll(dir, 0o755) == nil {
			_ = v.WriteFile(fmt.Sprintf("%s/%s-%d.log", dir, g.kind, g.id), text, 0o644) // a full disk loses the line
		}
	}
}

// GuestHolder keeps a guest in the state that a backup of some mode needs, while read reads its disks.
type GuestHolder func(ctx context.Context, node string, id int, mode string, read func() error) error

// HoldGuestsWith connects backups to the model of guests. It is called before any node is installed.
func (w *World) HoldGuestsWith(hold GuestHolder) { w.holder = hold }

func (n *Node) holdGuest(ctx context.Context, id int, mode string, read func() error) error {
	if n.w.holder == nil {
		return read()
	}
	return n.w.holder(ctx, n.n.Name(), id, mode, read)
}

// backupDuration is what a small guest takes.
const backupDuration = 5 * time.Second

func (n *Node) backUpOne(ctx context.Context, v *vfs.View, s pvetool.Section, g guestConfig, values map[string]string) error {
	begin := n.n.Machine().Now()
	if s.Type == "pbs" {
		defer n.w.beginBackupTask(s, g)()
	}
	read := func() error { return n.n.Phase(ctx, "backup:run", backupDuration) }
	if err := n.holdGuest(ctx, g.id, values["mode"], read); err != nil {
		return err
	}
	notes := strings.NewReplacer("{{guestname}}", g.name, "{{node}}", g.node, "{{vmid}}", strconv.Itoa(g.id)).Replace(values["notes-template"])
	folder := strings.Replace(g.kind, "qemu", "qemu-server", 1)
	config, _ := v.ReadFile(fmt.Sprintf("/etc/pve/nodes/%s/%s/%d.conf", g.node, folder, g.id)) // it was read a moment ago
	firewall, _ := v.ReadFile(fmt.Sprintf("/etc/pve/firewall/%d.fw", g.id))                    // most guests have none
	b := Backup{Kind: map[string]string{"qemu": "vm", "lxc": "ct"}[g.kind], ID: g.id, Time: begin, Firewall: string(firewall)}
	b.Config = archivedConfig(b.Kind, string(config))
	if s.Type == "pbs" {
		if _, err := n.backupServerStatus(v, s); err != nil {
			return err
		}
		e := n.w.find("pbs", s.Values["server"], s.Values["datastore"])
		b.client = g.node
		b.Size, b.Notes, b.Namespace, b.Fingerprint = 1<<30, notes, s.Values["namespace"], keyOf(v, s.ID)
		n.w.mu.Lock()
		defer n.w.mu.Unlock()
		if e.full {
			return errors.New("backup write data failed: command error: write_data upload error: pipelined request failed: No space left on device (os error 28)")
		}
		e.add(b, n.retention(s, values))
		return nil
	}
	name := b.fileName() + map[string]string{"zstd": ".zst", "gzip": ".gz", "1": ".lzo", "lzo": ".lzo"}[values["compress"]]
	file := subdir(s, "backup") + "/" + name
	if err := v.WriteFile(file, b.file(), 0o640); err != nil {
		return fmt.Errorf("unable to open '%s' - %s", file, machine.Reason(err))
	}
	if notes != "" {
		if err := v.WriteFile(file+".notes", []byte(notes), 0o640); err != nil {
			return err
		}
	}
	return n.prune(v, s, g.id, n.retention(s, values))
}
