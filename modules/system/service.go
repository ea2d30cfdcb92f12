package system

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/shares"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/held"
	"github.com/pxrun/pxrun/modules/internal/login"
)

//go:embed service.md
var serviceDoc string

type serviceArgs struct {
	Name    string `hcl:"name" doc:"Unit name (default suffix: .service)." example:"chrony"`
	State   string `hcl:"state,optional" doc:"The states \"restarted\" and \"reloaded\" act on every run." oneof:"started stopped restarted reloaded"`
	Enabled *bool  `hcl:"enabled,optional" doc:"Whether the unit starts at boot (default: unchanged)."`
	Masked  *bool  `hcl:"masked,optional" doc:"Prevent the unit from starting (default: unchanged)."`

	AllowLost []string `hcl:"allow_lost_logins,optional" oneof:"pxrun nodes" doc:"SSH logins that may break: pxrun's own, or those between nodes."`
}

// Traits implements traits.Declarer.
func (serviceArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:     traits.Files,
		Rank:      4,
		Effects:   forecast.Services | forecast.Mounts | forecast.Devices,
		DependsOn: []string{"package"},
	}
}

var unitName = lazy.Compile(`^[A-Za-z0-9_:][A-Za-z0-9_:.@\\-]*$`)

// Validate checks what the tags can't say.
func (a serviceArgs) Validate() error {
	var errs []error
	if !unitName.MatchString(a.Name) {
		errs = append(errs, schema.At("name", fmt.Errorf("%q is not a valid unit name", a.Name)))
	}
	if a.State == "" && a.Enabled == nil && a.Masked == nil {
		errs = append(errs, errors.New("set at least one of the arguments \"state\", \"enabled\" and \"masked\""))
	}
	if a.masks() && a.needsUnit() {
		errs = append(errs, schema.At("masked", errors.New("a masked unit cannot be started, reloaded or enabled")))
	}
	return errors.Join(errs...)
}

func (a serviceArgs) masks() bool { return a.Masked != nil && *a.Masked }

// needsUnit reports whether the unit is to run, now or at boot.
func (a serviceArgs) needsUnit() bool {
	return a.State != "" && a.State != "stopped" || a.Enabled != nil && *a.Enabled
}

func newService() module.Module {
	return module.Define(module.Spec{
		Name: "service", Summary: "Keep a systemd unit started or stopped, enabled or disabled", Doc: serviceDoc, Risk: module.RiskDisruptive,
	}, module.Funcs[serviceArgs, serviceResult]{
		Probes: func(t module.Target, a serviceArgs) []module.Probe { return probesOf(t, a.reads()...) },
		Plan:   planService,
		Read:   readService,
	})
}

type serviceResult struct {
	Active  string `hcl:"active" doc:"The unit's ActiveState: active, inactive, failed, activating, deactivating."`
	Enabled string `hcl:"enabled" doc:"The unit's UnitFileState: enabled, disabled, static, masked."`
}

// reads are the unit's state and, for units that the cluster's life hangs on, what the guard needs.
func (a serviceArgs) reads() []transport.Command {
	cs := []transport.Command{a.show()}
	if a.guarded() {
		cs = append(cs, haActivity())
	}
	return cs
}

func (a serviceArgs) show() transport.Command {
	c := transport.Command{Script: askUnit, Argv: []string{a.unit()}}
	if a.Enabled != nil {
		c.Argv = append(c.Argv, map[bool]string{true: "needs", false: "starters"}[*a.Enabled])
	}
	return c
}

// unit is the full name.
func (a serviceArgs) unit() string {
	for _, kind := range []string{".service", ".socket", ".timer", ".target", ".mount", ".path", ".slice", ".automount", ".swap"} {
		if strings.HasSuffix(a.Name, kind) {
			return a.Name
		}
	}
	return a.Name + ".service"
}

// unitState is what systemd says about a unit.
type unitState struct {
	id, load, active, sub, file string
	reload                      bool
	own                         bool     // its file is the admin's, not a package's
	skipped                     bool     // a condition kept it from its last start
	blind                       bool     // systemd restarts it, and cannot tell when it is ready
	restarts, age               int      // age is that of its main process in seconds, if it has been restarted
	starters, lacks             []string // see askUnit
}

func parseUnit(out string) (unitState, error) {
	is := map[string]string{}
	for line := range strings.Lines(out) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		is[key] = strings.TrimSpace(is[key] + " " + value)
	}
	u := unitState{
		id: is["Id"], load: is["LoadState"], active: is["ActiveState"], sub: is["SubState"],
		file:     cmp.Or(strings.TrimPrefix(is["OnDisk"], "not-found"), is["UnitFileState"]),
		reload:   is["NeedDaemonReload"] == "yes",
		own:      strings.HasPrefix(is["FragmentPath"], "/etc/") || strings.HasPrefix(is["FragmentPath"], "/usr/local/"),
		skipped:  is["ConditionResult"] == "no" && is["ConditionTimestampMonotonic"] != "0",
		blind:    (is["Type"] == "simple" || is["Type"] == "exec") && is["Restart"] != "no",
		starters: strings.Fields(is["Starter"]),
		lacks:    strings.Fields(is["Lacks"]),
	}
	u.restarts, _ = strconv.Atoi(is["NRestarts"])            // only services count them
	u.age, _ = strconv.Atoi(cmp.Or(is["Age"], "2147483647")) // ps prints a number or nothing
	if u.load == "" || u.active == "" {
		return u, fmt.Errorf("unexpected output from systemctl show: %q", oneLine(out))
	}
	return u, nil
}

func readUnit(ctx context.Context, t module.Target, a serviceArgs) (unitState, transport.Result, error) {
	results, err := lookAll(ctx, t, a.reads())
	if err != nil {
		return unitState{}, transport.Result{}, err
	}
	if err := results[0].Err(a.show()); err != nil {
		return unitState{}, transport.Result{}, err
	}
	u, err := parseUnit(string(results[0].Stdout))
	return u, results[len(results)-1], err
}

func readService(ctx context.Context, t module.Target, a serviceArgs) (serviceResult, error) {
	u, _, err := readUnit(ctx, t, a)
	return serviceResult{Active: u.active, Enabled: u.file}, err
}

func planService(ctx context.Context, t module.Target, a serviceArgs) ([]module.Change, error) {
	u, activity, err := readUnit(ctx, t, a)
	if err != nil {
		return nil, err
	}
	var logins *login.Guard
	unit := cmp.Or(u.id, a.unit())
	a.claim(t, unit)
	if login.Concerns(unit) {
		if logins, err = login.New(ctx, t, a.AllowLost); err != nil {
			return nil, err
		}
		if u, activity, err = readUnit(ctx, t, a); err != nil { // a guard may have reverted it meanwhile
			return nil, err
		}
	}
	predicted := ""
	if u.load == "not-found" {
		switch predicted = a.mayAppear(t); {
		case predicted != "" && !a.needsUnit():
			u.active, u.file = "active", "enabled" // as a package leaves it
		case predicted != "" || a.masks():
		case a.needsUnit():
			return nil, fmt.Errorf("there is no unit %s; does its package have to be installed first?", a.unit())
		default:
			return nil, nil // what does not exist neither runs nor starts
		}
	}
	steps, err := a.decide(t.Host().Name, u)
	if err != nil && u.load == "masked" && t.Situation().Comparing {
		t.Output().Found(finding.Finding{Subject: unit, Host: t.Host().Name, State: finding.Disabled, Text: err.Error()})
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if len(steps) > 0 && a.State != "stopped" && strings.HasPrefix(unit, "pve-ha-") {
		if yes, err := held.Back(ctx, t, "the change of "+unit, held.HAServices(t.Host().Name)); yes || err != nil {
			return nil, err
		}
	}
	a.reportBoot(t, u)
	changes := changesOfSteps(steps)
	for i, step := range steps {
		changes[i].Predicted = predicted
		if r := a.refuse(t.Host().Name, step.verb, activity); r != nil {
			return nil, r
		}
		if unit == "corosync-qnetd.service" && (step.verb == "stop" || step.verb == "restart") {
			if refusals := gates.RefuseInstallation(ctx, t, t.Host().Name, step.verb+" "+unit); len(refusals) > 0 {
				return nil, refusals
			}
			gates.GuardVote(&changes[i])
		}
		if logins != nil {
			err = logins.Unit(ctx, &changes[i], step.verb, unit, u.active == "active")
		} else if u.own {
			login.OwnUnit(t, a.AllowLost, &changes[i], step.verb, unit)
		}
		if err == nil && step.change.Risk == module.RiskDisruptive {
			err = guardGuests(ctx, t, &changes[i], unit)
		}
		if err != nil {
			return nil, err
		}
	}
	return changes, nil
}

// mayAppear is the reason for a forecast if an earlier task may bring the unit, and else "".
func (a serviceArgs) mayAppear(t module.Target) string {
	if !a.needsUnit() && t.Situation().Comparing {
		return ""
	}
	earlier := forecast.Of(t).On(t.Host().Name)
	if earlier.Awaits(forecast.Files) || earlier.Brings(forecast.Need{Thing: forecast.Unit}) {
		return "an earlier task may create the unit"
	}
	return earlier.MayBring(forecast.Installs, "the unit")
}

// unitStep is a change with the verb of systemctl that makes it.
type unitStep struct {
	verb   string
	change module.Change
}

func changesOfSteps(steps []unitStep) []module.Change {
	return lists.Map(steps, func(s unitStep) module.Change { return s.change })
}

// decide is what has to be done to a unit, in the order in which it is done.
func (a serviceArgs) decide(host string, u unitState) ([]unitStep, error) {
	var steps []unitStep
	add := func(verb string, risk module.Risk, imperative bool, before, after any) {
		c := module.Change{
			ID: host + "/" + verb, Host: host, Summary: verb + " " + a.unit(), Action: module.Update, Risk: risk, Imperative: imperative,
			Before: before, After: after,
			Apply: func(ctx context.Context, t module.Target) error { return a.systemctl(ctx, t, verb, u) },
		}
		c.Impact.Switch(a.unit(), verb == "stop" || verb == "disable", verb == "start" || verb == "enable")
		if verb == "stop" || verb == "restart" {
			c.Impact.Unit = a.unit()
		}
		steps = append(steps, unitStep{verb, c})
	}
	masked := u.load == "masked" || strings.HasPrefix(u.file, "masked")
	unmask := masked && a.Masked != nil && !*a.Masked
	switch {
	case unmask:
		add("unmask", module.RiskNone, false, nil, nil)
	case masked && a.needsUnit() && a.State != "reloaded":
		return nil, fmt.Errorf("%s is masked, so it cannot be started or enabled: unmask it with masked = false", a.unit())
	}
	if a.Enabled != nil {
		enabled := u.file == "enabled" || u.file == "alias" // the links of enabled-runtime are gone after a boot
		fixed := u.file == "static" || u.file == "generated" || u.file == "transient" || u.file == "indirect"
		switch {
		case fixed && *a.Enabled:
			return nil, fmt.Errorf("%s is %s: other units start it, so it cannot be enabled. Remove the \"enabled\" argument", a.unit(), u.file)
		case *a.Enabled && !enabled:
			add("enable", module.RiskNone, false, map[string]any{"enabled": u.file}, map[string]any{"enabled": "enabled"})
		case !*a.Enabled && (enabled || unmask): // a mask hides whether it is enabled
			add("disable", module.RiskNone, false, map[string]any{"enabled": u.file}, map[string]any{"enabled": "disabled"})
		}
	}
	running := u.active == "active" || u.active == "reloading" || u.active == "activating"
	switch {
	case a.State == "started" && u.looping():
		add("start", module.RiskNone, false, map[string]any{"active": "in a crash loop"}, map[string]any{"active": "active"})
	case a.State == "started" && !running:
		add("start", module.RiskNone, false, map[string]any{"active": u.active}, map[string]any{"active": "active"})
	case a.State == "stopped" && u.active != "inactive" && u.active != "failed":
		add("stop", module.RiskDisruptive, false, map[string]any{"active": u.active}, map[string]any{"active": "inactive"})
	case a.State == "restarted":
		add("restart", module.RiskDisruptive, true, nil, nil)
	case a.State == "reloaded":
		add("reload", module.RiskNone, true, nil, nil)
	}
	if a.masks() && cmp.Or(u.file, u.load) != "masked" {
		add("mask", module.RiskNone, false, nil, nil)
	}
	if u.reload && len(steps) > 0 {
		steps[0].change.Apply = afterDaemonReload(steps[0].change.Apply)
	}
	return steps, nil
}

// afterDaemonReload makes systemd read changed unit files before it acts on them.
func afterDaemonReload(apply func(context.Context, module.Target) error) func(context.Context, module.Target) error {
	return func(ctx context.Context, t module.Target) error {
		if err := alter(ctx, t, daemonReload()); err != nil {
			return err
		}
		return apply(ctx, t)
	}
}

// settleLimit is how long a unit may take to start or stop.
const settleLimit = 2 * time.Minute

// startGrace gives a program the time to fail. systemd calls a simple unit active before its program has run at all.
// A failure that systemd hides by a restart gets longer.
const startGrace, blindGrace = 500 * time.Millisecond, 3 * time.Second

func (a serviceArgs) systemctl(ctx context.Context, t module.Target, verb string, u unitState) error {
	argv := []string{"systemctl", verb, a.unit()}
	if verb == "enable" || verb == "disable" { // they do not take an alias
		argv[2] = cmp.Or(u.id, a.unit())
	}
	if err := runSystemctl(ctx, t, argv); err != nil {
		return fmt.Errorf("%w; see journalctl -u %s", err, a.unit())
	}
	switch verb {
	case "unmask":
		return runSystemctl(ctx, t, []string{"systemctl", "unmask", "--runtime", a.unit()})
	case "enable", "disable", "mask":
		return nil
	}
	return a.settle(ctx, t, verb)
}

func runSystemctl(ctx context.Context, t module.Target, argv []string) error {
	plain := transport.Command{Argv: argv, Mutates: true, Timeout: limit(ctx, settleLimit)}
	sent := plain
	switch argv[1] {
	case "enable", "disable", "mask", "unmask":
		sent.Script, sent.Argv = shares.Systemctl(argv[1:]...), nil
	}
	r, err := look(ctx, t, sent)
	if err != nil {
		return err
	}
	return r.Err(plain)
}

// settle waits until the unit has come to rest, since a type of unit can say "started" and still fail.
func (a serviceArgs) settle(ctx context.Context, t module.Target, verb string) error {
	read := func(ctx context.Context) (unitState, error) {
		r, err := run(ctx, t, a.show())
		if err != nil {
			return unitState{}, err
		}
		return parseUnit(string(r.Stdout))
	}
	starts, first := verb == "start" || verb == "restart", unitState{}
	if starts {
		var err error
		if first, err = read(ctx); err == nil {
			err = t.Sleep(ctx, map[bool]time.Duration{false: startGrace, true: blindGrace}[first.blind])
		}
		if err != nil {
			return err
		}
	}
	return t.WaitFor(ctx, module.Condition{
		Name: a.unit() + " has reached a stable state", Timeout: limit(ctx, settleLimit),
		Check: func(ctx context.Context) error {
			u, err := read(ctx)
			switch {
			case err != nil:
				return err
			case verb != "stop" && u.active == "failed":
				return module.Fatal(fmt.Errorf("%s failed after %s; see journalctl -u %s", a.unit(), verb, a.unit()))
			case starts && (u.restarts > first.restarts || strings.HasPrefix(u.sub, "auto-restart")):
				return module.Fatal(fmt.Errorf("%s is in a crash loop after %s; see journalctl -u %[1]s", a.unit(), verb))
			case verb == "start" && u.skipped:
				return module.Fatal(fmt.Errorf("systemd skips %s, because a condition is not met; see systemctl status %[1]s", a.unit()))
			case strings.HasSuffix(u.active, "ating") || u.active == "reloading" || verb == "start" && u.looping():
				return fmt.Errorf("%s is %s (%s)", a.unit(), u.active, u.sub)
			}
			return nil
		},
	})
}
