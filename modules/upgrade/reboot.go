package upgrade

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/boot"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/kernel"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/moves"
	"github.com/pxrun/pxrun/modules/internal/rejected"
	"github.com/sourcegraph/conc"
)

//go:embed reboot.md
var rebootDoc string

type rebootArgs struct {
	Mode     string        `hcl:"mode,optional" default:"auto" oneof:"auto always never major_upgrade" doc:"With \"auto\", reboot only if needed. With \"major_upgrade\", reboot only if Proxmox VE 9 is installed but not yet booted."`
	Return   time.Duration `hcl:"return_within,optional" default:"30m" min:"10s" doc:"How long the node may take to respond again. A server's self-test may take 15 minutes."`
	Guests   []string      `hcl:"guests,optional" doc:"Guests that may stop with the node. They restart only with onboot." example:"[\"ct:200\"]"`
	Fallback bool          `hcl:"fallback_kernel,optional" default:"false" doc:"Boot the previous kernel if the new one fails."`
	Wait     time.Duration `hcl:"wait,optional" default:"5m" doc:"How long to repeat temporarily failing checks."`

	OnlyPlanned bool `hcl:"only_planned,optional" doc:"Reboot only if the plan showed a reboot. If an unplanned reboot is needed, pxrun only warns."`
}

// GateRole implements sitegate.Guarded.
func (*rebootArgs) GateRole() sitegate.Role { return sitegate.Leaves | sitegate.Returns }

// Traits implements traits.Declarer.
func (*rebootArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Nodes, Rank: 9, Effects: forecast.Reboots | forecast.Devices, Readiness: true}
}

var guestID = lazy.Compile(`^(vm|ct):[1-9][0-9]*$`)

// Validate checks the names of guests and gates.
func (a *rebootArgs) Validate() error {
	var errs []error
	for i, g := range a.Guests {
		if !guestID.MatchString(g) {
			errs = append(errs, schema.At(fmt.Sprintf("guests[%d]", i), fmt.Errorf("%q is not a valid guest: write vm:100 or ct:100", g)))
		}
	}
	return errors.Join(errs...)
}

type rebootOut struct {
	Kernel     string   `hcl:"kernel" doc:"The running kernel."`
	NextKernel string   `hcl:"next_kernel" doc:"The kernel of the next boot."`
	BootID     string   `hcl:"boot_id" doc:"The ID of this boot."`
	Required   bool     `hcl:"required" doc:"Whether the node needs a reboot."`
	Reasons    []string `hcl:"reasons" doc:"Why a reboot is needed."`
	Signals    []string `hcl:"signals" doc:"Hints that do not trigger a reboot."`
}

// rebooter is the module with what it knows of the machine that pxrun runs on.
type rebooter struct {
	// ownBootID is that of the system that pxrun runs on, in a container that of its host; "" if it cannot be told.
	ownBootID func() string
}

func reboot(ownBootID func() string) module.Module {
	r := rebooter{ownBootID}
	return module.Define(module.Spec{
		Name: "reboot", Summary: "Reboot a node if that is needed and safe, and wait for it to boot", Doc: rebootDoc, Risk: module.RiskDisruptive,
		Purpose: module.Procedure,
	}, module.Funcs[rebootArgs, rebootOut]{
		Probes: func(t module.Target, args rebootArgs) []module.Probe {
			host := t.Host().Name
			probes := []module.Probe{{Host: host, Command: packages.BootProbe()}, {Host: host, Command: notesProbe}}
			if args.Mode == rebootMajor {
				probes = append(probes, module.Probe{Host: host, Command: major.StageProbe})
			} else if args.Mode != packages.RebootNever && t.Block() != nil && t.Block().Planning {
				probes = append(probes, module.Probe{Host: host, Command: boot.Probe()}) // read while apt simulates
			}
			return probes
		},
		Plan: r.plan,
		Read: func(ctx context.Context, t module.Target, _ rebootArgs) (rebootOut, error) {
			s, err := readStart(ctx, t, t.Host().Name)
			if err != nil {
				return rebootOut{}, err
			}
			reasons := s.Reasons()
			return rebootOut{
				Kernel: s.Running, NextKernel: s.Next(), BootID: s.BootID, Required: len(reasons) > 0, Reasons: packages.Texts(reasons), Signals: packages.Texts(s.Signals()),
			}, nil
		},
	})
}

// start is what a node says about its last and its next start, with the notes that pxrun left there.
type start struct {
	node string
	packages.Boot
	// sent is the restart that pxrun asked for last, pinned are the kernels that it holds for a fallback. nil if there is none.
	sent   *sentNote
	pinned *pinNote
	// more are the results of further commands.
	more []transport.Result
}

// readStart reads a node in one round trip, with the commands in more.
func readStart(ctx context.Context, t module.Target, host string, more ...transport.Command) (start, error) {
	conn, err := t.Conn(ctx, host)
	if err != nil {
		return start{}, err
	}
	results, err := conn.Batch(ctx, append([]transport.Command{packages.BootProbe(), notesProbe}, more...))
	if err != nil {
		return start{}, fmt.Errorf("%s: cannot inspect the kernels: %w", host, err)
	}
	kernels, err := packages.ReadBoot(results[0])
	if err != nil {
		return start{}, gates.RefuseUnread(host, fmt.Errorf("%s: %w", host, err))
	}
	s := start{Boot: kernels, more: results[2:]}
	if err := results[1].Err(notesProbe); err != nil {
		return start{}, fmt.Errorf("%s: cannot read pxrun's reboot records: %w", host, err)
	}
	unread := forms.AcceptableUnreadIn(forms.RebootNotes(results[1].Out()))
	if refusals := gates.RefuseUnaccepted(t, host, unread); len(refusals) > 0 {
		return start{}, refusals
	}
	s.sent, s.pinned = parseNotes(results[1].Out())
	return s, nil
}

func (s start) wasRebootedBy(run string) bool {
	return s.sent != nil && run != "" && s.sent.Run == run && s.sent.BootID != s.BootID
}

// isOwn reports whether pxrun runs on the node.
func (r rebooter) isOwn(s start) bool { return s.BootID != "" && s.BootID == r.ownBootID() }

// refuseOwn refuses to restart the node that pxrun runs on, unless the run continues afterwards.
func (r rebooter) refuseOwn(ctx context.Context, t module.Target, host string, s start) *module.Refusal {
	if !r.isOwn(s) {
		return nil
	}
	err := t.Outside().CanRestart(ctx)
	if err == nil {
		return nil
	}
	return &module.Refusal{
		Host: host, Gate: "reboot " + host,
		Saw:  "pxrun runs on this node or in one of its containers, and could not continue after the reboot: " + err.Error(),
		Want: "a run that can be resumed after the boot", Look: "hostname", Fix: "fix the cause, or run pxrun on another machine",
	}
}

func (r rebooter) plan(ctx context.Context, t module.Target, args rebootArgs) ([]module.Change, error) {
	host := t.Host().Name
	s, err := readStart(ctx, t, host)
	if err != nil {
		return nil, err
	}
	if t.Performing() && s.wasRebootedBy(t.Run()) {
		awaitClusterFilesystem(ctx, t)
	}
	if rollbacks.Tolerates(t).PendingReboot && forecast.Of(t).On(host).Will(forecast.Upgrades) { // the downgrade drops the upgrade's notes
		s.sent, s.pinned = nil, nil
	}
	var settle []module.Change
	s.Boot, settle = rejected.BeforeReboot(t, host, s.Boot)
	changes, err := r.planSettled(ctx, t, args, s)
	if err == nil {
		changes, err = withOnbootSuspended(ctx, t, changes)
	}
	if err != nil {
		return nil, err
	}
	return append(settle, changes...), nil
}

func (r rebooter) planSettled(ctx context.Context, t module.Target, args rebootArgs, s start) ([]module.Change, error) {
	host := t.Host().Name
	t.Record(host, module.RebootCheck{Reasons: packages.Texts(s.Reasons())})
	if s.Next() != s.IntendedKernel() {
		t.Warn(host, s.Deviation())
	}
	next, err := decideReboot(ctx, t, s, args)
	if err != nil || !next.restart && !next.unpin {
		return nil, withHost(host, err)
	}
	next.expected = predictRebootNeed(s.Boot, args.Mode, forecast.Of(t).On(host))
	if next.restart && (next.isUnapproved(t, args) || runsKeptGuests(ctx, t)) {
		next.warnOfSkippedReboot(t)
		return nil, nil
	}
	if next.restart && !module.AsksOnlyForWork(ctx) {
		refusals := append(alone(t, host), rejected.RefuseBoot(host, s.Boot)...)
		if own := r.refuseOwn(ctx, t, host, s); own != nil {
			if args.Mode != rebootMajor {
				module.Offer(own, permit.Set("mode", "never").Then(", which skips all reboots"))
			}
			refusals = append(refusals, own)
		}
		if next.predicted == "" && len(refusals) == 0 && !tended(ctx, t, host) {
			refusals = checkRebootGatesOnce(ctx, t, host, args)
		} else if len(refusals) == 0 {
			refusals = previewReboot(ctx, t, args, next.expected)
		}
		refusals = append(refusals, previewDependents(ctx, t, args, next)...)
		if args.Mode != rebootMajor { // which has major_check and boot_ready, and their repairs, before it
			refusals = append(refusals, planNextBoot(ctx, t, host, true)...)
		}
		if len(refusals) > 0 {
			return nil, refusals
		}
	}
	next.own = r.isOwn(s)
	mayArm := args.Fallback && next.predicted != "" && next.predicted != comingSettings
	if next.restart && (next.unpin || mayArm) {
		if next.cycle, err = checkFallbackSupport(ctx, t, host); err != nil {
			return nil, err
		}
	}
	if next.restart && len(args.Guests) > 0 {
		listed := func(_ *guest.Site, g guest.Guest) bool {
			return g.Node == host && slices.Contains(args.Guests, g.SID())
		}
		if next.stops, err = moves.Stops(ctx, t, host, listed); err != nil {
			return nil, err
		}
	}
	changes := changesOf(host, s, args, next)
	if !next.restart {
		return changes, nil
	}
	stops, err := deferredStops(ctx, t, host, args)
	return append(stops, changes...), err
}

// tended reports whether the gates need not be read in a plan, since the run sees to the node: in a rolling block they are read when its
// turn has come, and a node that the run has emptied may get a guest back for the moment in which packages restart its HA agent. Right
// before the restart they are waited for in any case.
func tended(ctx context.Context, t module.Target, host string) bool {
	if t.Block() != nil {
		return true
	}
	l, err := readLedger(ctx, t, host)
	return err == nil && l != nil && l.Run != "" && l.Run == t.Run()
}

func withHost(host string, err error) error {
	if r, ok := errors.AsType[*module.Refusal](err); ok {
		r.Host, r.Gate = host, "reboot "+host
		return module.Refusals{r}
	}
	return err
}

const comingSettings = "an earlier task changes kernel settings"

// coming is why the packages or kernel settings of a host are going to be others than now; "" if they are not.
func coming(t module.Target, host string) string {
	earlier := forecast.Of(t).On(host)
	if earlier.Will(forecast.Upgrades) {
		return "an earlier task installs packages; pxrun then checks whether a reboot is needed"
	}
	if _, due := forecast.Last[kernel.NeedsReboot](earlier); due {
		return comingSettings
	}
	return ""
}

// alone refuses a task that would restart several nodes of a cluster at once: outside of a rolling block the hosts of a task are
// worked on together.
func alone(t module.Target, host string) module.Refusals {
	h, _ := t.Site().Host(host)
	if t.Block() != nil || h.Cluster == "" {
		return nil
	}
	var others []string
	for _, name := range t.Tasks().TaskHosts() {
		if o, ok := t.Site().Host(name); ok && name != host && o.Cluster == h.Cluster {
			others = append(others, name)
		}
	}
	if len(others) == 0 {
		return nil
	}
	return module.Refusals{{
		Host: host, Gate: "reboot " + host, Saw: "the task would reboot " + strings.Join(others, ", ") + " at the same time",
		Want: "one node of a cluster at a time", Fix: `put the task into a rolling block, or specify one host: hosts = ["` + host + `"]`,
	}}
}

// decision is what is to be done about a node.
type decision struct {
	restart, pin, unpin bool
	reasons             []string
	predicted           string
	expected            module.PlannedReboot
	stops               []module.Stop
	own                 bool // pxrun runs on the node
	cycle               bool // a hang may end in a power cycle
}

// decide looks at the reasons, and at what earlier attempts have left.
func decide(s start, args rebootArgs, run, coming string) (decision, error) {
	p := s.pinned
	switch {
	case p != nil && (s.Running == p.New || s.fellBack()):
		return decision{unpin: true, restart: coming != "" && args.Mode != packages.RebootNever, predicted: coming}, nil
	case args.Mode == packages.RebootNever:
		return decision{}, nil
	case p != nil && s.skippedNewKernel():
		return decision{}, &module.Refusal{
			Saw:  fmt.Sprintf("the node booted kernel %s instead of %s", s.Running, p.New),
			Want: "kernel " + p.New, Look: "proxmox-boot-tool status", Fix: untriedHelp.String(), Advice: untriedHelp,
		}
	case p != nil:
		reasons := []string{"kernel " + p.New + " is pinned for the next boot"}
		return decision{pin: p.Untried, restart: true, unpin: true, reasons: reasons}, nil
	}
	restarted := s.wasRebootedBy(run)
	if restarted && s.sent.Later != s.sent.Expect && s.Next() == s.sent.Later {
		// The boot has used up a one-time pin. That later boots take another kernel is no reason for a second reboot.
		s.OneShotPin, s.Choices = s.Running, nil
	}
	needed, reasons := s.Reboot(args.Mode)
	switch {
	case restarted && s.sent.Expect != "" && s.sent.Expect != s.Running:
		return decision{}, &module.Refusal{
			Saw:  fmt.Sprintf("this run has rebooted the node, but it booted kernel %s instead of %s", s.Running, s.sent.Expect),
			Want: "kernel " + s.sent.Expect, Look: "uname -r; proxmox-boot-tool kernel list; proxmox-boot-tool status", Fix: bootLoaderHelp,
		}
	case restarted && slices.ContainsFunc(s.Settings, isMissedSetting):
		return decision{}, refuseMissedSettings(s)
	case restarted && args.Mode == packages.RebootAlways:
		needed = len(s.Reasons()) > 0
	}
	if !needed && coming == "" {
		return decision{}, nil
	}
	d := decision{restart: true, reasons: packages.Texts(reasons), predicted: coming}
	if args.Fallback && coming == "" && s.Next() != s.Running {
		d.pin, d.unpin = true, true
	}
	return d, nil
}

// bootLoaderHelp is what to do about a boot loader that does not know the kernel.
const bootLoaderHelp = "update the boot loader (proxmox-boot-tool refresh, or update-grub) and reboot the drained node manually; then pxrun resume"

func changesOf(host string, s start, args rebootArgs, d decision) []module.Change {
	var changes []module.Change
	next := s.Next()
	if s.pinned != nil {
		next = s.pinned.New
	}
	if d.pin {
		changes = append(changes, pinFallbackChange(host, s, next, args))
	}
	if d.restart {
		c := module.Change{
			ID: host + "/reboot", Host: host, Action: module.Reboot, Risk: module.RiskDisruptive, Predicted: d.predicted,
			Summary: "reboot " + host + ": " + strings.Join(d.reasons, "; "),
			Before:  map[string]any{"kernel": s.Running}, After: map[string]any{"kernel": next},
			Impact: module.Impact{Stops: d.stops},
			Apply:  func(ctx context.Context, t module.Target) error { return restart(ctx, t, host, args, d) },
		}
		if d.predicted != "" {
			c.Summary, c.Before, c.After = "reboot "+host+" if the installed packages require it", nil, nil
			if d.predicted == comingSettings {
				c.Summary = "reboot " + host + " for its new kernel settings"
			}
			if len(d.reasons) > 0 && d.expected.Likelihood != module.RebootNotExpected { // a downgrade may remove the reasons
				c.Summary = "reboot " + host + ": " + strings.Join(d.reasons, "; ")
			}
		}
		c.Shown, c.Intent = d.displayText(host), d.expected
		if d.predicted == "" {
			c.Intent = module.PlannedReboot{Likelihood: module.RebootCertain, Why: d.expected.Why}
		}
		if d.cycle {
			const cycle = "; if a new kernel hangs, power-cycle the node once"
			c.Summary += cycle
			if c.Shown != "" {
				c.Shown += cycle
			}
		}
		changes = append(changes, c)
	}
	if d.unpin {
		changes = append(changes, unpinFallbackChange(host, s, args, d))
	}
	return changes
}

// gateOptionsOf are what the gates let pass for a restart.
func gateOptionsOf(ctx context.Context, t module.Target, host string, args rebootArgs) gateOptions {
	o := gateOptions{Gate: "reboot " + host, Empty: true, GoesDown: true, Policy: accept.PolicyOf(t)}
	var others conc.WaitGroup
	others.Go(func() { o = inBlock(ctx, t, host, o) })
	drained := fromLedger(ctx, t, host)
	others.Wait()
	o.Noout, o.QuorumLoss, o.Outage = drained.Noout, drained.QuorumLoss, drained.Outage
	o.Stay = slices.Concat(drained.Stay, args.Guests)
	if t.Block() == nil { // in a block, the drain decides which guests stay
		o.StayOverride = func(sid string) permit.Permission {
			return permit.List("guests", sid).After("list each guest that may be shut down with the node: ")
		}
	}
	return o
}
