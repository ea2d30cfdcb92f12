package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/oldcode"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/pve/tasklog"
)

// Limits of a node's own checks (reference §12.3).
const (
	certWarning = 14 * 24 * time.Hour
	taskAge     = 24 * time.Hour
)

// node adds what a node says of itself.
func (r *Report) node(n Node, work atWork) {
	l := Load{Node: n.Host, CPUs: n.CPUs, MemoryTotal: n.MemoryTotal, MemoryFree: n.MemoryAvailable}
	if text, err := n.text("h_load"); err == nil {
		f := strings.Fields(text)
		if len(f) > 2 {
			seconds, _ := strconv.ParseFloat(f[0], 64)
			l.Uptime = time.Duration(seconds * float64(time.Second))
			l.Load, _ = strconv.ParseFloat(f[2], 64)
		}
	}
	r.fileSystems(n, &l)
	r.kernel(n, &l)
	r.watchdog(n, &l)
	r.failedUnits(n)
	r.deadAPI(n)
	r.certificate(n)
	r.replication(n)
	r.tasks(n)
	r.jobs(n)
	r.outOfService(n, work)
	r.Loads = append(r.Loads, l)
}

// fileSystems judges what df says.
func (r *Report) fileSystems(n Node, l *Load) {
	all, _ := Local{node: n}.FileSystems() // the table shows no size then
	for _, fs := range all {
		if fs.Mount == "/" {
			l.RootTotal, l.RootUsed = fs.Total, fs.Used
		}
		r.add(fs.Findings(n.Host, fullWarning, map[string]int64{"/boot": BootNeeds}[fs.Mount])...)
	}
}

// size is a number of bytes for people.
func size(bytes int64) string {
	const step = 1024
	value, unit := float64(bytes), 0
	units := []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB"}
	for value >= step && unit < len(units)-1 {
		value /= step
		unit++
	}
	return strconv.FormatFloat(value, 'f', map[bool]int{true: 0, false: 1}[unit == 0], 64) + " " + units[unit]
}

// kernel compares the running kernel with the one that the next boot takes (reference §7.4).
func (r *Report) kernel(n Node, l *Load) {
	kernels := packages.ParseNextBoot(n.answers)
	next := kernels.Next()
	if next == "" || next == n.Kernel {
		return
	}
	saw := fmt.Sprintf("runs kernel %s, but the next boot uses %s", n.Kernel, next)
	if deviation := kernels.Deviation(); deviation != "" {
		saw = fmt.Sprintf("runs %s, and %s", n.Kernel, deviation)
	}
	l.PendingKernel = next
	remedy := oldcode.KernelCommand
	if half := n.unfinished(); half.String() != "" {
		remedy = half.Remedy()
	}
	r.add(pve.Finding{
		Severity: pve.Info, Node: n.Host, Check: "kernel", Saw: saw, Look: "uname -r; proxmox-boot-tool kernel list",
		Remedy: remedy, Fault: checks.Problem{Check: "reboot", Node: n.Host, Subject: "kernel"},
	})
}

func (r *Report) watchdog(n Node, l *Load) {
	text, err := n.text("h_watchdog", 1, 2)
	if err != nil {
		return
	}
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" && !strings.Contains(line, "/") && !strings.Contains(line, ": ") {
			l.Watchdog = line
			return
		}
	}
}

func (r *Report) failedUnits(n Node) {
	text, err := n.text("h_failed")
	if err != nil {
		return
	}
	expected := pve.ExpectedServices(cmp.Or(n.Conf, n.LocalConf))
	failed := slices.DeleteFunc(FailedUnits(text), func(unit string) bool {
		service := strings.TrimSuffix(unit, ".service")
		return slices.Contains(expected, service) && n.IsDown(service) // the check of services reports it
	})
	for _, unit := range failed {
		f := pve.FailedUnitFinding(n.Host, unit)
		if unit == "corosync-qdevice.service" && n.Conf != nil && n.Conf.Device == nil {
			f.Saw += ", which cannot run while no QDevice is configured"
			f.Remedy = "systemctl disable corosync-qdevice; systemctl reset-failed corosync-qdevice"
		}
		r.add(f)
	}
}

func (r *Report) certificate(n Node) {
	end, err := n.certificateEnd()
	if err != nil || n.Time.IsZero() {
		return
	}
	if left := end.Sub(n.Time); left < certWarning {
		f := pve.Finding{
			Severity: pve.Warning, Node: n.Host, Check: "certificate", Saw: fmt.Sprintf("the API certificate expires on %s", end.Format(time.DateOnly)),
			Look: "openssl x509 -enddate -noout -in /etc/pve/local/pve-ssl.pem", Remedy: "pvecm updatecerts --force 1; systemctl reload pveproxy",
		}
		if left < 0 {
			f.Fault.Level = pve.Worse
			f.UpgradeSafe = true // migrations use SSH
			f.Severity, f.Saw = pve.Critical, fmt.Sprintf("the API certificate expired on %s", end.Format(time.DateOnly))
		}
		r.add(f)
	}
}

// replication reads the state of the node's own replication jobs.
func (r *Report) replication(n Node) {
	text, err := n.text("h_replication")
	if err != nil {
		return
	}
	guests, err := storage.ParseSyncs([]byte(text))
	if err != nil {
		return
	}
	for _, guest := range slices.Sorted(maps.Keys(guests)) {
		f := pve.Finding{
			Severity: pve.Warning, Node: n.Host, Check: "replication", Subject: strconv.Itoa(guest), Look: "pvesr status",
			Remedy: "fix the cause; an enabled job is retried within 30 minutes. To retry now, use pvesr schedule-now",
		}
		var saw, targets []string
		for _, target := range slices.Sorted(maps.Keys(guests[guest])) {
			if state := guests[guest][target]; state.Failures > 0 {
				targets = append(targets, target)
				saw = append(saw, fmt.Sprintf("replication of guest %d to local/%s has failed %d times: %s",
					guest, target, state.Failures, state.Error))
			}
		}
		off := r.Offline(targets...)
		f.Saw = strings.Join(saw, "; ")
		f.Fault.Level = len(targets) - len(off)
		if f.Fault.Level == 0 {
			f.Fault.Causes = off
		}
		if len(targets) > 0 {
			r.add(f)
		}
	}
}

// tasks counts tasks that failed lately, by the index of the node.
func (r *Report) tasks(n Node) {
	text, err := n.text("h_tasks")
	if err != nil || n.Time.IsZero() {
		return
	}
	count, last := 0, ""
	for _, task := range tasklog.Parse(text) {
		if task.Failed() && n.Time.Sub(task.End) <= taskAge {
			count++
			last = strings.TrimSpace(task.Kind+" "+task.ID) + ": " + task.Result
		}
	}
	if count > 0 {
		r.add(pve.Finding{
			Severity: pve.Info, Node: n.Host, Check: "tasks", Saw: fmt.Sprintf("%d of the recent tasks failed, most recently: %s", count, last),
			Look: "pvenode task list --errors 1", Remedy: "see the task log",
		})
	}
}
