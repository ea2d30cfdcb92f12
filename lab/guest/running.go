package guest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/lab/internal/pvecfg"
	"github.com/pxrun/pxrun/lab/machine"
)

// instance is a running guest.
type instance struct {
	k      *kind
	id     int
	conf   *Config // as it runs; its pending changes are not applied
	daemon *machine.Daemon
	// machine is the type that the VM got at its start, and model the processor that it was started
	// on: both travel with a live migration.
	machine machineType
	model   string
	started time.Duration // on the lab's clock
	// incoming machines wait for a migration; paused ones have it and do not run.
	incoming, paused bool
	// halted is the state of a QEMU that does not run its guest for another reason: io-error, internal-error, prelaunch.
	halted string
	// booted is when the system inside began to boot, and mute that its agent has hung since. Both travel too.
	booted time.Duration
	mute   bool
	// replugged are the network cards that were added, changed or removed while it ran.
	replugged map[string]pluggedCard
}

// status is what the guest's process says of itself. The lock is held.
func (i *instance) status() string {
	if i.incoming || i.paused {
		return "paused"
	}
	return cmp.Or(i.halted, "running")
}

func (h *Host) statusOf(i *instance) string {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	return i.status()
}

// instanceOf returns the process of a guest on the node, or nil.
func (h *Host) instanceOf(id int) *instance {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	return h.running[id]
}

// runs reports whether a process of the guest exists on the node, as Proxmox checks it.
func (h *Host) runs(id int) bool { return h.instanceOf(id) != nil }

func pidFile(id int) string { return fmt.Sprintf("/run/qemu-server/%d.pid", id) }

func agentSocket(id int) string { return fmt.Sprintf("/run/qemu-server/%d.qga", id) }

func (h *Host) removeRunFiles(id int) {
	for _, name := range []string{pidFile(id), agentSocket(id)} {
		_ = h.m.FS.Remove(name) // it may be gone
	}
}

// group is the guest's control group.
func (i *instance) group() string {
	if i.k == vm {
		return fmt.Sprintf("/sys/fs/cgroup/qemu.slice/%d.scope", i.id)
	}
	return fmt.Sprintf("/sys/fs/cgroup/lxc/%d", i.id)
}

// enter makes a guest's process, with its pid file and control group.
func (h *Host) enter(i *instance) error {
	argv := []string{"/usr/bin/kvm", "-id", strconv.Itoa(i.id), "-name", i.k.nameOf(i.conf, i.id) + ",debug-threads=on", "-pidfile", "/var" + pidFile(i.id), "-daemonize"}
	if i.k == ct {
		argv = []string{"/usr/bin/lxc-start", "-F", "-n", strconv.Itoa(i.id)}
	}
	daemon, ok := h.m.Spawn(argv, func(sig machine.Signal) { h.ended(i, sig) })
	if !ok {
		return errors.New("the node is going down")
	}
	i.daemon, i.started = daemon, h.m.Clock().Elapsed()
	i.booted += i.started
	h.logStart(i)
	h.w.mu.Lock()
	h.running[i.id], h.sockets = i, append(h.sockets, i.socket()...)
	if i.status() == "running" {
		h.w.boots[i.id]++
	}
	h.w.trackOutage(i.id)
	h.w.mu.Unlock()
	h.w.switchSystem(i.id)
	if err := h.w.plug(i); err != nil {
		return err
	}
	if err := h.m.FS.MkdirAll(i.group(), 0o755); err != nil {
		return err
	}
	if i.k != vm {
		return nil
	}
	if err := h.m.FS.MkdirAll("/run/qemu-server", 0o755); err != nil {
		return err
	}
	if agentEnabled(i.conf.Values["agent"]) {
		if err := h.m.FS.WriteFile(agentSocket(i.id), nil, 0o750); err != nil {
			return err
		}
	}
	return h.m.FS.WriteFile(pidFile(i.id), []byte(strconv.Itoa(daemon.PID())+"\n"), 0o644)
}

// leave ends a guest's process in order, at the host's request.
func (h *Host) leave(i *instance) { h.quit(i, false) }

// quit ends a guest's process in order, if it still runs. byGuest says that the system inside has powered off.
func (h *Host) quit(i *instance, byGuest bool) {
	if !h.forget(i) {
		return
	}
	h.finishQuit(i, byGuest)
}

func (h *Host) finishQuit(i *instance, byGuest bool) {
	h.logEnd(i, 0, byGuest)
	_ = h.m.FS.Remove(i.group())
	if i.k == vm {
		h.removeRunFiles(i.id)
	}
	i.daemon.End()
}

// postStopTime is how long a container's unit outlives its init and its command socket, because the post-stop hook runs first.
const postStopTime = 2 * time.Second

// powerOffInside ends a guest for which no task is waiting.
func (h *Host) powerOffInside(i *instance) {
	if i.k == vm {
		h.goneDown(i)
	} else if h.forget(i) {
		finish := sync.OnceFunc(func() { h.finishQuit(i, true) })
		h.postStops.Store(i.id, finish)
		h.m.Clock().AfterFunc(postStopTime, finish)
	}
}

// finishPostStop ends the unit of a container's last life, which systemd does not start twice.
func (h *Host) finishPostStop(id int) (hadPoweredOff bool) {
	finish, hadPoweredOff := h.postStops.LoadAndDelete(id)
	if hadPoweredOff {
		finish.(func())()
	}
	return hadPoweredOff
}

// forget takes a guest off the running ones, and reports whether it was among them.
func (h *Host) forget(i *instance) bool {
	h.w.mu.Lock()
	ran := h.running[i.id] == i
	if ran {
		delete(h.running, i.id)
		h.w.trackOutage(i.id)
		h.sockets = bytes.ReplaceAll(h.sockets, i.socket(), nil)
	}
	h.w.mu.Unlock()
	if ran && i.k == vm {
		_ = h.m.FS.Remove(i.group()) // systemd removes an empty scope; a container's cgroup is removed by lxc-start
	}
	if ran {
		h.w.switchSystem(i.id)
	}
	return ran
}

// ended hears that a guest's process is gone. A killed machine leaves its pid file to qmeventd,
// a killed container its cgroup.
func (h *Host) ended(i *instance, sig machine.Signal) {
	if sig != 0 && h.forget(i) {
		h.logEnd(i, sig, false)
	}
}

// powerLost ends all guests at once.
func (h *Host) powerLost() {
	h.w.mu.Lock()
	var all []*instance
	for _, i := range h.running {
		all = append(all, i)
	}
	h.w.mu.Unlock()
	for _, i := range all {
		h.forget(i)
	}
	stale, _ := h.m.FS.ReadDir("/sys/fs/cgroup/lxc") // missing with cgroup v1
	for _, group := range stale {
		_ = h.m.FS.Remove("/sys/fs/cgroup/lxc/" + group.Name)
	}
}

// unixSockets is /proc/net/unix: the monitor of each running container listens on an abstract socket.
func (h *Host) unixSockets() []byte {
	b := fmt.Appendf([]byte("Num       RefCount Protocol Flags    Type St Inode Path\n"), socketRow, 9001, "/run/systemd/private")
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	return append(b, h.sockets...)
}

// socket is a guest's line in /proc/net/unix.
func (i *instance) socket() []byte {
	if i.k == ct {
		return fmt.Appendf(nil, socketRow, 20000+i.id, fmt.Sprintf("@/var/lib/lxc/%d/command", i.id))
	}
	return fmt.Appendf(nil, socketRow, 20000+i.id, fmt.Sprintf("/var/run/qemu-server/%d.qmp", i.id))
}

const socketRow = "0000000000000000: 00000002 00000000 00010000 0001 01 %5d %s\n"

// Where names the nodes on which a guest runs now: more than one is what must never be.
func (w *World) Where(id int) []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	var out []string
	for name, h := range w.hosts {
		if i := h.running[id]; i != nil && i.status() == "running" {
			out = append(out, name)
		}
	}
	slices.Sort(out)
	return out
}

// Places are the nodes on which each guest that runs now does.
func (w *World) Places() map[int][]string {
	w.mu.Lock()
	defer w.mu.Unlock()
	out := map[int][]string{}
	for _, name := range slices.Sorted(maps.Keys(w.hosts)) {
		for id, i := range w.hosts[name].running {
			if i.status() == "running" {
				out[id] = append(out[id], name)
			}
		}
	}
	return out
}

// usedMemory is what the node's running guests may use, in bytes.
func (h *Host) usedMemory() int64 {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	var sum int64
	for _, i := range h.running {
		sum += i.k.memoryOf(i.conf)
	}
	return sum
}

// qemuVersion is that of the node's QEMU: "10.1".
func (h *Host) qemuVersion() string {
	for _, p := range h.node.Release().Packages {
		if p.Name == "pve-qemu-kvm" {
			parts := strings.SplitN(p.Version, ".", 3)
			return parts[0] + "." + parts[1]
		}
	}
	return "9.0"
}

// older compares versions like 9.2 and 10.1.
func older(a, b string) bool {
	x, y := strings.SplitN(a, ".", 2), strings.SplitN(b, ".", 2)
	for n := range 2 {
		p, _ := strconv.Atoi(x[n])
		q, _ := strconv.Atoi(y[n])
		if p != q {
			return p < q
		}
	}
	return false
}

// startOptions are what a start is told besides the guest.
type startOptions struct {
	skipLock bool
	// incoming starts wait for a migration from another node, whose config is used.
	incoming    string
	qemu, model string
	// storages says where the volumes are that come with a migration.
	storages func(storage string) string
}

// startTime is how long a guest takes until it runs.
const startTime = 1200 * time.Millisecond

// errQEMU is what a start dies of when QEMU refuses; the reasons are printed before.
var errQEMU = errors.New("start failed: QEMU exited with code 1")

// launch starts a guest: checks, storages, network, memory, process. say prints a line.
func (a *actor) launch(ctx context.Context, k *kind, id int, o startOptions, say func(string)) error {
	from := a.name
	if o.incoming != "" {
		from = o.incoming
	}
	text, err := a.view.ReadFile(configPath(k, from, id))
	if err != nil {
		return &missing{k, from, id}
	}
	c := ParseConfig(string(text))
	switch {
	case c.is("template") && k == vm:
		return errors.New("you can't start a vm if it's a template")
	case c.is("template"):
		return errors.New("you can't start a CT if it's a template")
	case k == vm && a.runs(id) && c.Values["lock"] == "backup":
		a.startInBackup(id)
		return nil
	case a.runs(id):
		return fmt.Errorf("%s %d already running", k.noun, id)
	}
	if err := locked(k, c); err != nil && !o.skipLock {
		return err
	}
	if o.incoming == "" {
		if err := a.prepare(ctx, k, id, c, say); err != nil {
			return err
		}
	}
	if err := a.activate(ctx, k, c, o.storages); err != nil {
		return err
	}
	if o.incoming == "" {
		if err := a.findVolumes(ctx, k, id, c); err != nil {
			return err
		}
	}
	if err := a.findMedia(ctx, k, id, c); err != nil {
		return err
	}
	if err := a.findMappings(c); err != nil {
		return err
	}
	if err := a.provides(k, id, c, o.incoming != ""); err != nil {
		return err
	}
	i := &instance{k: k, id: id, conf: c, machine: a.machineOf(c, o.qemu), model: cmp.Or(o.model, a.cpuModel()), incoming: o.incoming != ""}
	if err := a.spawn(ctx, i, say); err != nil {
		if !killed(ctx, err) {
			a.logFailedStart(i)
		}
		return err
	}
	if !i.incoming {
		a.arrived(i)
		return a.node.Phase(ctx, "guest:running", 0) // the task ends after the guest is listed as running
	}
	return nil
}

// spawn is the part of a start that QEMU or LXC does.
func (a *actor) spawn(ctx context.Context, i *instance, say func(string)) error {
	if err := a.node.Phase(ctx, "guest:start", 0); err != nil {
		return err
	}
	if err := a.node.Phase(ctx, "guest:start:"+i.k.sid, startTime); err != nil {
		return err
	}
	if err := a.fits(i, say); err != nil {
		return err
	}
	if a.finishPostStop(i.id) { // systemd runs the two jobs one after the other
		if err := a.m.Sleep(ctx, time.Millisecond); err != nil {
			return err
		}
	}
	if a.runs(i.id) { // another start was faster, and there is one unit for both
		return nil
	}
	return a.enter(i)
}

// arrived is the phase at which a guest has begun to run on the node, by a start or a migration.
func (h *Host) arrived(i *instance) {
	for _, phase := range []string{"guest:arrived", "guest:arrived:" + i.k.sid} {
		_ = h.node.Phase(context.Background(), phase, 0) // there is no program to fail
	}
}

// prepare applies what is pending and writes the cloud-init drive.
func (a *actor) prepare(ctx context.Context, k *kind, id int, c *Config, say func(string)) error {
	if err := a.applyPending(ctx, k, id, c, say); err != nil {
		return err
	}
	if changed, err := a.writeCloudDrive(ctx, c, say); err != nil || !changed {
		return err
	}
	return a.store(k, id, c)
}

// reach makes sure that a storage can be used on the node.
func (a *actor) reach(ctx context.Context, all map[string]*storage, sid string) error {
	a.w.mu.Lock()
	usable := a.w.usable
	a.w.mu.Unlock()
	if err := checkStorage(all, sid, a.name); err != nil || usable == nil {
		return err
	}
	return usable(ctx, a.node, sid)
}

// activate makes sure that the guest's volumes can be reached.
func (a *actor) activate(ctx context.Context, k *kind, c *Config, moved func(string) string) error {
	all := a.storages()
	for _, d := range k.drivesOf(c.Values) {
		sid, _, ok := d.volume()
		if !ok || d.unused || d.file == "none" {
			continue
		}
		if moved != nil {
			sid = moved(sid)
		}
		if err := a.reach(ctx, all, sid); err != nil {
			return err
		}
		if err := checkContent(k, all[sid], d); err != nil {
			return err
		}
	}
	return nil
}

// checkContent fails if a storage does not allow the content type of a volume (qemu-server, check_volume_storage_type).
// A container's subvolume is mounted without that check (pve-container, __mountpoint_mount).
func checkContent(k *kind, s *storage, d drive) error {
	content := k.diskType
	if strings.Contains(d.file, ":iso/") {
		content = "iso"
	}
	switch {
	case s.holds(content), strings.Contains(d.file, "subvol-"):
		return nil
	case k == ct:
		return fmt.Errorf("storage '%s' does not support containers", s.id)
	}
	return fmt.Errorf("storage '%s' does not support content-type '%s'", s.id, content)
}

// findVolumes fails if a local storage lacks a volume of the guest, as after HA has moved only its config.
func (a *actor) findVolumes(ctx context.Context, k *kind, id int, c *Config) error {
	if a.w.images == (noImages{}) {
		return nil
	}
	a.w.mu.Lock()
	copied := a.w.copied[id]
	a.w.mu.Unlock()
	all := a.storages()
	for _, d := range k.drivesOf(c.Values) {
		sid, _, _ := d.volume()
		s := all[sid]
		if s == nil || s.shared || d.unused || d.cdrom {
			continue
		}
		// A snapshot contains no files, and a linked clone's file is listed without its base.
		linked := strings.Count(d.file, "/") > 1
		if s.files() && (copied || linked) {
			continue
		}
		existing, err := a.w.images.Images(ctx, a.node, sid, id)
		if _, own := existing[d.file]; !own && err == nil {
			existing, err = a.w.images.Images(ctx, a.node, sid, 0)
		}
		if _, ok := existing[d.file]; err != nil || !ok {
			return cmp.Or(err, fmt.Errorf("volume '%s' does not exist", d.file))
		}
	}
	return nil
}

// findMedia fails if the image in a CD drive is missing (pve-storage, Plugin.pm, activate_volume).
func (a *actor) findMedia(ctx context.Context, k *kind, id int, c *Config) error {
	a.w.mu.Lock()
	copied := a.w.copied[id]
	a.w.mu.Unlock()
	for _, d := range k.drivesOf(c.Values) {
		if copied || !d.cdrom || !strings.Contains(d.file, ":iso/") {
			continue
		}
		if _, err := a.readFile(ctx, d.file); err != nil {
			return err
		}
	}
	return nil
}

// fits are the reasons for which QEMU or LXC does not start a guest on the node.
func (a *actor) fits(i *instance, say func(string)) error {
	failed := errQEMU
	if i.k == ct {
		failed = fmt.Errorf("startup for container '%d' failed", i.id)
	}
	if err := a.canRun(i.machine); err != nil {
		return err
	}
	if why := a.unsupported(i); why != "" {
		say(why)
		return failed
	}
	if i.k == vm && !a.hasFeatures(i) {
		say("kvm: Host doesn't support requested features")
		return failed
	}
	for key, value := range i.conf.Values {
		bridge := pvecfg.Properties(value)["bridge"]
		if !strings.HasPrefix(key, "net") || bridge == "" || a.hasBridge(bridge) {
			continue
		}
		say(fmt.Sprintf("bridge '%s' does not exist", bridge))
		if i.k == vm {
			say(fmt.Sprintf("kvm: -netdev type=tap,id=%s,ifname=tap%di%s: network script /usr/libexec/qemu-server/pve-bridge failed with status 512", key, i.id, key[3:]))
		}
		return failed
	}
	free := a.totalMemory() + swap // Linux grants that much to one mapping; only a migration fills it at once
	if i.incoming {
		free = a.totalMemory() - a.usedMemory()
	}
	if i.k == vm && i.conf.number("vcpus", 0) > vm.cpusOf(i.conf) {
		say("kvm: Invalid CPU topology: maxcpus must be equal to or greater than smp")
		return failed
	}
	if i.k == vm && i.k.memoryOf(i.conf) > free {
		say("kvm: cannot set up guest memory 'pc.ram': Cannot allocate memory")
		return failed
	}
	return nil
}

// hasFeatures reports whether the node's processors have what the machine's has: with "host" all of the one that it was
// started on, with x86-64-vN those of that level.
func (h *Host) hasFeatures(i *instance) bool {
	opts := pvecfg.Properties(i.conf.Values["cpu"])
	kind := opts[""] + opts["cputype"]
	model, level := h.m.CPU()
	if kind == "host" {
		return i.model == model
	}
	if rest, ok := strings.CutPrefix(kind, "x86-64-v"); ok {
		number, _, _ := strings.Cut(rest, "-") // x86-64-v2-AES
		want, _ := strconv.Atoi(number)
		return want <= level
	}
	return true
}

func (h *Host) hasBridge(name string) bool {
	return slices.ContainsFunc(h.m.Interfaces(), func(i machine.Interface) bool { return i.Name == name })
}

// totalMemory is the machine's memory in bytes, as /proc/meminfo has it.
func (h *Host) totalMemory() int64 {
	text, _ := h.m.FS.ReadFile("/proc/meminfo")
	for line := range strings.SplitSeq(string(text), "\n") {
		if rest, ok := strings.CutPrefix(line, "MemTotal:"); ok {
			kib, _ := strconv.ParseInt(strings.Fields(rest)[0], 10, 64)
			return kib << 10
		}
	}
	return 0
}

// shutdownTime is how long a guest that listens takes to shut down.
const shutdownTime = 5 * time.Second

// halt shuts a guest down; after the timeout it is killed if force is set, else that fails. A timeout of 0 kills at once.
func (a *actor) halt(ctx context.Context, k *kind, id int, timeout time.Duration, force bool) error {
	i := a.instanceOf(id)
	if i == nil {
		return nil
	}
	a.w.mu.Lock()
	deaf := a.w.deaf[id] || i.halted != ""
	a.w.mu.Unlock()
	obeys := !deaf && timeout >= shutdownTime
	switch {
	case timeout == 0:
		timeout = 300 * time.Millisecond
	case deaf:
		if ended, err := a.awaitEnd(ctx, i, timeout); ended || err != nil {
			return err
		}
		if !force {
			return haltFailed(k)
		}
		timeout = 300 * time.Millisecond
	case timeout < shutdownTime && !force:
		if err := a.m.Sleep(ctx, timeout); err != nil {
			return err
		}
		return haltFailed(k)
	default:
		timeout = min(timeout, shutdownTime)
	}
	if err := a.node.Phase(ctx, "guest:stop", timeout); err != nil {
		if ctx.Err() != nil { // it was asked to, and goes down whether anybody waits for that or not
			a.m.Clock().AfterFunc(timeout, func() { a.quit(i, obeys) })
		}
		return err
	}
	a.quit(i, obeys)
	return nil
}

// awaitEnd looks every second whether a guest's process is gone, whatever has ended it.
func (a *actor) awaitEnd(ctx context.Context, i *instance, timeout time.Duration) (ended bool, err error) {
	for left := timeout; left > 0; left -= time.Second {
		if err := a.m.Sleep(ctx, min(left, time.Second)); err != nil {
			return false, err
		}
		if a.instanceOf(i.id) != i {
			return true, nil
		}
	}
	return false, nil
}

// goneDown ends a guest that has shut down, if it is still the one that was asked to.
func (h *Host) goneDown(i *instance) { h.quit(i, true) }

func haltFailed(k *kind) error {
	if k == vm {
		return errors.New("VM quit/powerdown failed - got timeout")
	}
	return errStillRuns
}

var errStillRuns = errors.New("container did not stop")
