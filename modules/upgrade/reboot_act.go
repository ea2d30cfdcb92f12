package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/boot"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/pxrun/pxrun/internal/pve/powercycle"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// restart restarts a node once: everything that speaks against it is read anew, right before.
func restart(ctx context.Context, t module.Target, host string, args rebootArgs, d decision) error {
	s, err := readStart(ctx, t, host, boot.ProbeBeforeReboot(), stoppedOnbootProbe)
	if err != nil {
		return module.Untouched(err)
	}
	if s.wasRebootedBy(t.Run()) && !s.newKernelSince() && !s.hasSettingsAwaitingReboot() {
		return cameBack(t, host, s.sent.Kernel, s.sent.Expect, s.Running) // between the plan and now
	}
	var breaker *powercycle.Switch
	if d.cycle && s.pinned != nil && s.pinned.Counted {
		breaker = verifyPowerSwitch(ctx, t, host)
	}
	if err := askGatesBeforeReboot(ctx, t, host); err != nil {
		return module.Untouched(err)
	}
	o := gateOptionsOf(ctx, t, host, args)
	o.Settle = args.Wait
	refusals, waited, err := mayReboot(ctx, t, host, o)
	if t.Block() != nil && t.Host().Cluster != "" && isHeldByBackup(host, refusals) {
		waited = true
		refusals, err = yieldToBackup(ctx, t, host, o, refusals)
	}
	if err != nil {
		return module.Untouched(err)
	}
	switch next, unread := boot.Read(s.more[0]); {
	case len(refusals) > 0:
		return module.Untouched(whileDrained(refusals))
	case waited || unread != nil:
		refusals = gates.NextBoot(ctx, t, host, boot.Ahead{})
	default:
		refusals = gates.JudgeBoot(t, host, next, nil, boot.Ahead{})
	}
	if len(refusals) > 0 {
		return module.Untouched(refusals)
	}
	if waited {
		if s.more[1], err = members.Try(transport.Afresh(ctx), t, host, stoppedOnbootProbe); err != nil {
			return module.Untouched(err)
		}
	}
	if err := refuseAutostarts(ctx, t, s.more[1]); err != nil {
		return module.Untouched(err)
	}
	stopping := guestsOn(ctx, t, host)
	expect := s.Next()
	if s.Doubt() != "" { // and decided: the boot loader chooses
		expect = ""
	}
	var stoppedOSDs []string
	order := func(delay string) error {
		return stopOSDsAndReboot(ctx, t, host, func(units []string) error {
			stoppedOSDs = units
			return send(ctx, t, host, s, expect, o.Stay, delay)
		})
	}
	if d.own {
		return t.Outside().Restart(ctx, host, func() error { return order(handOverDelay) })
	}
	if err := order(replyDelay); err != nil {
		return err
	}
	allowPowerCycle(ctx, t, breaker, args.Return)
	t.Log(host, "restarting")
	took, err := waitForStart(ctx, t, host, s.BootID, args.Return, breaker)
	if errors.Is(err, errRebootRefused) {
		return module.Untouched(errors.Join(err, startOSDs(ctx, t, host, stoppedOSDs)))
	}
	if err != nil {
		return err
	}
	now, err := readStart(ctx, t, host)
	if s.pinned != nil {
		now, err = awaitKernelCheck(ctx, t, host, args)
	}
	if err != nil {
		return err
	}
	t.Record(host, module.Phase{Name: "reboot", Took: took})
	recordDowntime(ctx, t, host, stopping, took)
	return checkBootedKernel(t, host, s.Running, expect, now)
}

// awaitClusterFilesystem delays the tasks and hooks after a reboot, because a node answers over SSH before it has quorum. It
// belongs to the task's proof, which a resume makes too. A time-out only warns: a hook may be what repairs the node's network,
// and node_healthy names the cause.
func awaitClusterFilesystem(ctx context.Context, t module.Target) {
	isMember := t.Host().Cluster != ""
	if err := backAgain(ctx, t, isMember); err != nil {
		t.Warn(t.Host().Name, moves.FirstLine(err))
	}
}

// checkBootedKernel compares the kernel that runs after a reboot with the expected one.
func checkBootedKernel(t module.Target, host, before, expect string, now start) error {
	if now.fellBack() {
		return nil // the next change rejects the kernel, and fails
	}
	if now.skippedNewKernel() && now.Running != expect {
		return fmt.Errorf("%s booted kernel %s instead of %s: %s", host, now.Running, expect, untriedHelp)
	}
	return cameBack(t, host, before, expect, now.Running)
}

// cameBack judges the kernel of a node that has been restarted.
func cameBack(t module.Target, host, before, expect, running string) error {
	if before != running {
		t.Record(host, module.Version{Package: "kernel", Before: before, After: running})
	}
	if expect != "" && expect != running {
		return fmt.Errorf("%s booted kernel %s instead of %s\n  check: uname -r; proxmox-boot-tool kernel list; proxmox-boot-tool status; journalctl -b -1 -e\n"+
			"  next: if the node hung on %s and was power-cycled, find the cause (console, journalctl -b -1); otherwise %s", host, running, expect, expect, bootLoaderHelp)
	}
	t.Output().Tell(host, "the node is up again with kernel "+running)
	return nil
}

// The seconds until a restart begins: for the command to end in order, or for the run to be handed over too.
const replyDelay, handOverDelay = "2", "20"

// sendScript restarts the node ($1: the boot id that it must still have) in $6 seconds. The
// note comes first. The reboot follows the node's HA shutdown policy, and guests are shut down in order (reference §7.5).
// Without AccuracySec the timer fires up to a minute after the gates were read (systemd.timer(5)).
var sendScript = guest.RunningFunc + `set -e
[ "$(cat /proc/sys/kernel/random/boot_id)" = "$1" ] || { echo "the node has been restarted meanwhile" >&2; exit 1; }
[ ! -e ` + power.DeadlineFile + ` ] || { echo "the node is powering off under a deadline" >&2; exit 1; }
guests=$(running_guests) || { echo "cannot tell which guests run on it" >&2; exit 1; }
for g in $guests; do
	case " $5 " in *" $g "*) ;; *) echo "$g has come to run on it" >&2; exit ` + strconv.Itoa(guestHasArrived) + `;; esac
done
umask 077
mkdir -p ` + notesDir + `
f=` + sentFile + `
printf 'run %s\nboot_id %s\nkernel %s\nexpect %s\nlater %s\nat %s\n' "$2" "$1" "$3" "$4" "$7" "$(date +%s.%N)" >"$f.new"
sync -f "$f.new" / /usr /boot
mv "$f.new" "$f"
sync "${f%/*}"
rm -f ` + refusalFile + `
systemctl is-active --quiet pxrun-reboot.timer || systemd-run --quiet --collect --unit=pxrun-reboot --on-active="$6" --timer-property=AccuracySec=100ms \
	sh -c 'systemctl reboot 2>` + refusalFile + `.new || systemctl is-system-running | grep -q stopping || mv ` + refusalFile + `.new ` + refusalFile + `'`

// guestHasArrived is the exit status of sendScript on a node that is no longer empty.
const guestHasArrived = 75

// refusalFile has systemd's words if it has refused the reboot, as it does while a program holds an inhibitor lock.
const refusalFile = "/run/pxrun-reboot-refused"

var errRebootRefused = errors.New("systemd refused the reboot")

func send(ctx context.Context, t module.Target, host string, s start, expect string, stay []string, delay string) error {
	r, err := members.Try(ctx, t, host, transport.Command{
		Script: sendScript, Argv: []string{s.BootID, t.Run(), s.Running, expect, strings.Join(stay, " "), delay, s.laterKernel()},
		Mutates: true, Timeout: time.Minute,
	})
	if _, lost := errors.AsType[*transport.LostError](err); lost {
		return nil // whether it restarts is seen from outside
	}
	if err = failureOf(host, "restart", r, err); r.Exit == guestHasArrived {
		// The guest may still be on its way. The next attempt's gates wait for it.
		return module.Untouched(&module.NeedsDrainError{Cause: err, EmptyAgain: true})
	}
	return err
}

// askTimeout bounds the question whether a node is back.
const askTimeout = 20 * time.Second

// startProbe asks for the identity of the running system and for the clock. A refusal of the reboot comes last.
var startProbe = transport.Command{
	Script: `read -r id </proc/sys/kernel/random/boot_id && echo "$id"; date +%s.%N
sed -n 's/^at //p' ` + sentFile + ` || exit
[ ! -e ` + refusalFile + ` ] || sed 's/^/refused:/' ` + refusalFile,
	Timeout: askTimeout,
}

// watch is what was seen of a node that restarts.
type watch struct {
	down    bool
	last    string // how the last question ended
	counted bool   // the votes without it were told
	misread int    // how often they could not be read
}

// waitForStart waits until the node answers with another boot id. It gives the time since the command, by the node's own clock.
// With a breaker, a node that stays away gets one power cycle, and the same time again.
func waitForStart(
	ctx context.Context, t module.Target, host, before string, limit time.Duration, breaker *powercycle.Switch,
) (time.Duration, error) {
	endReboot := t.Upgrade().BeginActivity(host, module.Rebooting)
	defer endReboot()
	var w watch
	var took time.Duration
	err := t.WaitFor(ctx, module.Condition{
		Name: host + " has rebooted", Timeout: limit, Every: 500 * time.Millisecond,
		Check: func(ctx context.Context) error {
			id, since, err := askStart(ctx, t, host)
			switch {
			case errors.Is(err, errRebootRefused):
				return module.Fatal(err)
			case err != nil:
				if !w.down {
					t.Log(host, "the node is down for its reboot")
				}
				w.down, w.last = true, firstOf(err.Error())
				w.countVotes(ctx, t, host)
				if failure, ok := errors.AsType[*transport.UnreachableError](err); ok && failure.Phase == "authenticate" {
					return notYetError("the node refuses the login, as it does until /etc/pve is mounted (check: systemctl status pve-cluster)")
				}
				return notYetError("the node is not responding yet") // lostNode reports w.last after a timeout
			case id == before:
				return notYetError("the node has not shut down yet")
			}
			took = since
			return nil
		},
	})
	refused := errors.Is(err, errRebootRefused)
	if _, late := errors.AsType[notYetError](err); err != nil && !refused && (!late || ctx.Err() != nil) {
		return 0, fmt.Errorf("%s is rebooting, but pxrun stopped waiting for it: %w", host, err)
	}
	if breaker != nil {
		defer func() { _ = breaker.Revoke(ctx, t) }() // a cycle has used the grant up
	}
	if err == nil || refused {
		return took, err
	}
	if breaker == nil || !w.down {
		return 0, lostNode(ctx, t, host, w, limit)
	}
	if err := breaker.Cycle(ctx, t); err != nil {
		return 0, fmt.Errorf("%w\n  saw: the node was not power-cycled: %w", lostNode(ctx, t, host, w, limit), err)
	}
	t.Warn(host, "no response for "+humanize.Span(limit)+": power-cycled the node through "+breaker.Address())
	return waitForStart(ctx, t, host, before, limit, nil)
}

// countVotes records the votes that are present while a node is away, as another node counts them. It is for the report only.
// The others notice the absence only after some seconds, and may answer slowly meanwhile.
func (w *watch) countVotes(ctx context.Context, t module.Target, host string) {
	const mostMisreads = 3
	other := neighbour(t, host)
	if w.counted || w.misread >= mostMisreads || other == host {
		return
	}
	ctx, done := context.WithTimeout(ctx, 5*time.Second)
	defer done()
	r, err := members.Try(ctx, t, other, transport.Command{Argv: []string{"corosync-quorumtool", "-siH"}, Timeout: askTimeout})
	q, parseErr := pve.ParseQuorum(r.Stdout)
	if err != nil || parseErr != nil {
		w.misread++
		return
	}
	h, _ := t.Site().Host(host)
	isMember := h.Node != nil && slices.ContainsFunc(h.Node.Links, func(l inventory.Link) bool {
		return slices.ContainsFunc(q.Members, func(m pve.QuorumMember) bool { return m.Name == l.Address.String() })
	})
	if w.counted = !isMember && q.Total < q.Expected; w.counted {
		t.Record(host, *gates.VotesOf(q))
	}
}

// notYetError is what a wait has not seen. An error of a wait that is no such one says that it was cut off.
type notYetError string

func (e notYetError) Error() string { return string(e) }

func askStart(ctx context.Context, t module.Target, host string) (id string, since time.Duration, err error) {
	r, err := members.Exec(ctx, t, host, startProbe)
	if err != nil {
		return "", 0, err
	}
	if _, reason, refused := strings.Cut(r.Out(), "refused:"); refused {
		return "", 0, fmt.Errorf("%w of %s: %s\n  check: systemd-inhibit --list; journalctl -u pxrun-reboot\n"+
			"  next: let the program that blocks the reboot finish, or stop it", errRebootRefused, host, firstOf(reason))
	}
	f := strings.Fields(r.Out())
	if len(f) == 0 {
		return "", 0, errors.New("no output")
	}
	if len(f) == 3 {
		now, errNow := pve.ParseUnixTime(f[1])
		sent, errSent := pve.ParseUnixTime(f[2])
		if errNow == nil && errSent == nil {
			since = max(now.Sub(sent), 0)
		}
	}
	return f[0], since, nil
}

func firstOf(text string) string {
	line, _, _ := strings.Cut(strings.TrimSpace(text), "\n")
	return line
}

// lostNode tells all that is known of a node that has not come back: what was seen last, what others see, what to do, what is left.
func lostNode(ctx context.Context, t module.Target, host string, w watch, limit time.Duration) error {
	var b strings.Builder
	if !w.down {
		fmt.Fprintf(&b, "%s received the reboot command but has not shut down within %s", host, humanize.Span(limit))
		b.WriteString("\n  check: systemctl list-jobs; journalctl -e; ha-manager status: a guest that does not shut down, or the HA policy \"migrate\", can block the shutdown")
		b.WriteString("\n  next: stop the guest or job that blocks the shutdown; the reboot then continues")
		return errors.New(b.String())
	}
	seen, online := powercycle.SeenByOthers(ctx, t, host)
	what := "has not come back"
	look := "the node's console or BMC (fence_device reports the power state)"
	next := "if the node hangs, power it off and on. If fallback_kernel is not set, select the previous " +
		"kernel in the boot menu"
	if online {
		what = "is back in the cluster, but pxrun has not reached it"
		look = "from another node, ssh to this node's address in /etc/pve/corosync.conf, or use this node's console. Then run: " +
			"ip -br addr; ifquery -c -a; systemctl status networking ssh; pve-firewall status"
		next = "the node is running, so do not power it off. Repair its management network, firewall or SSH server"
	}
	t.Record(host, module.NodeDown{Saw: w.last, Look: look, Next: next})
	fmt.Fprintf(&b, "%s %s within %s (return_within)", host, what, humanize.Span(limit))
	fmt.Fprintf(&b, "\n  saw: SSH from the controller: %s", w.last)
	for _, line := range seen {
		b.WriteString("\n  saw: " + line)
	}
	fmt.Fprintf(&b, "\n  check: %s\n  next: %s. Then: pxrun resume, or pxrun release %s", look, next, host)
	b.WriteString("\n  left: the node's temporary changes (maintenance, noout, kernel pins, stopped guests) remain until then: pxrun status")
	return errors.New(b.String())
}

// guestsOn are the guests that run on a node, those that go down with it. It is for the report only.
func guestsOn(ctx context.Context, t module.Target, host string) map[int]guest.Kind {
	conn, err := t.Conn(ctx, host)
	if err != nil {
		return nil
	}
	return guest.ReadNode(ctx, host, conn).Running
}

// recordDowntime reports the guests that went down with the node: those that run again, and those that do not yet.
func recordDowntime(ctx context.Context, t module.Target, host string, before map[int]guest.Kind, took time.Duration) {
	if len(before) == 0 {
		return
	}
	now := guestsOn(ctx, t, host)
	for id, kind := range before {
		_, back := now[id]
		how := "stopped"
		if back {
			how = "restarted"
		}
		t.Record(host, module.Downtime{Guest: fmt.Sprintf("%s %d", kind, id), How: how, Took: took, Least: !back})
	}
}

// ownBootID is the identity of the system that pxrun runs on.
func ownBootID(read func(string) ([]byte, error)) func() string {
	return func() string {
		text, err := read("/proc/sys/kernel/random/boot_id")
		if err != nil {
			return "" // no Linux: no node
		}
		return strings.TrimSpace(string(text))
	}
}
