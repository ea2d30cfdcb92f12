package network

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/shares"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/apt"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

//go:embed time_sync.md
var timeSyncDoc string

type timeSyncArgs struct {
	Servers   []string      `hcl:"servers,optional" doc:"Time servers. Other configured servers are kept." example:"[\"192.0.2.53\"]"`
	MaxOffset time.Duration `hcl:"max_offset,optional" default:"50ms" min:"1ms" doc:"Maximum clock offset. Ceph warns at 50 ms."`
	Step      bool          `hcl:"step,optional" default:"false" doc:"Let the clock jump if its offset exceeds max_offset."`
	Wait      time.Duration `hcl:"wait,optional" default:"2m" min:"5s" doc:"Time allowed for synchronisation."`
}

// Traits implements traits.Declarer.
func (*timeSyncArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Nodes, Rank: 2, Effects: forecast.Installs}
}

var serverName = lazy.Compile(`^[A-Za-z0-9]([A-Za-z0-9.:-]*[A-Za-z0-9])?$`)

// Validate checks the names, which go into a configuration file.
func (a *timeSyncArgs) Validate() error {
	var errs []error
	for i, name := range a.Servers {
		at := fmt.Sprintf("servers[%d]", i)
		if !serverName.MatchString(name) {
			errs = append(errs, schema.At(at, fmt.Errorf("%q is neither a name nor an address", name)))
		}
		if slices.Contains(a.Servers[:i], name) {
			errs = append(errs, schema.At(at, fmt.Errorf("%q is listed twice", name)))
		}
	}
	return errors.Join(errs...)
}

type timeSyncOut struct {
	Synced  bool     `hcl:"synced" doc:"Whether chrony is synchronised."`
	Offset  float64  `hcl:"offset_ms" doc:"Clock offset in milliseconds."`
	Sources []string `hcl:"sources" doc:"The servers that chrony uses."`
}

func timeSync() module.Module {
	return module.Define(module.Spec{
		Name: "time_sync", Summary: "Run chrony with the given NTP servers, and check the clock offset", Doc: timeSyncDoc,
	}, module.Funcs[timeSyncArgs, timeSyncOut]{
		Probes: func(t module.Target, _ timeSyncArgs) []module.Probe {
			return []module.Probe{{Host: t.Host().Name, Command: timeProbe}}
		},
		Plan: planTime,
		Read: func(ctx context.Context, t module.Target, _ timeSyncArgs) (timeSyncOut, error) {
			s, err := readTime(ctx, t)
			out := timeSyncOut{Sources: []string{}}
			if err != nil {
				return out, err
			}
			if s.tracking != nil {
				out.Synced, out.Offset = s.tracking.Synced, float64(s.tracking.Offset)/float64(time.Millisecond)
			}
			for _, source := range s.sources {
				out.Sources = append(out.Sources, source.name)
			}
			return out, nil
		},
	})
}

// ownSources is the file of the servers that this module adds. Debian's chrony.conf reads that folder.
const ownSources = "/etc/chrony/sources.d/pxrun.sources"

var timeProbe = frame.Command(45*time.Second,
	frame.Read{Name: "package", Seconds: 10, Command: pve.PackagesRead("chrony").Command},
	frame.Read{Name: "unit", Seconds: 10, Command: pve.ShowUnits + "chrony"},
	frame.Read{Name: "own", Seconds: 5, Command: `cat ` + ownSources},
	frame.Read{Name: "conf", Seconds: 5, Command: `cat /etc/chrony/chrony.conf`},
	frame.Read{Name: "tracking", Seconds: 10, Command: `chronyc -c tracking`},
	frame.Read{Name: "sources", Seconds: 10, Command: `chronyc -c -N sources`},
)

// timeSource is a server that chrony asks.
type timeSource struct {
	name  string
	reach string // octal digits; "0" has not answered
	state string // * chosen, + good, ? unreachable, …
}

// timeState is what a host says about its clock.
type timeState struct {
	installed bool
	unit      pve.Unit
	own       string
	folder    bool          // chrony.conf reads the folder of our file
	tracking  *pve.Tracking // nil while chrony does not answer
	sources   []timeSource
}

func readTime(ctx context.Context, t module.Target) (timeState, error) {
	r, err := members.Try(ctx, t, t.Host().Name, timeProbe)
	if err != nil {
		return timeState{}, fmt.Errorf("%s: cannot inspect the clock: %w", t.Host().Name, err)
	}
	return parseTime(r)
}

func parseTime(result transport.Result) (timeState, error) {
	frames, err := frame.InTime(frame.Split(result, timeProbe))
	if err != nil {
		return timeState{}, fmt.Errorf("cannot inspect the clock: %w", err)
	}
	s := timeState{
		installed: pve.ParsePackages(frames.Get("package").Text)["chrony"] != "",
		unit:      pve.ParseUnits(frames.Get("unit").Text)["chrony"],
	}
	if frames.Get("own").RC == 0 {
		s.own = string(frames.Get("own").Text)
	}
	for line := range strings.Lines(string(frames.Get("conf").Text)) {
		f := strings.Fields(line)
		s.folder = s.folder || len(f) > 1 && f[0] == "sourcedir" && slices.Contains(f[1:], "/etc/chrony/sources.d")
	}
	if frames.Get("tracking").RC == 0 {
		if t, err := pve.ParseTracking(frames.Get("tracking").Text); err == nil {
			s.tracking = &t
		}
	}
	if frames.Get("sources").RC == 0 {
		s.sources = parseSources(string(frames.Get("sources").Text))
	}
	return s, nil
}

// parseSources reads lines "^,*,192.0.2.53,2,6,377,…": mode, state, name, stratum, poll, reach.
func parseSources(text string) []timeSource {
	var list []timeSource
	for line := range strings.Lines(text) {
		if f := strings.Split(strings.TrimSpace(line), ","); len(f) >= 6 {
			list = append(list, timeSource{name: f[2], reach: f[5], state: f[1]})
		}
	}
	return list
}

// ownText is the file for the wanted servers.
func (a timeSyncArgs) ownText() string {
	var b strings.Builder
	b.WriteString("# written by pxrun\n")
	for _, name := range a.Servers {
		fmt.Fprintf(&b, "server %s iburst\n", name)
	}
	return b.String()
}

// missing are the wanted servers that chrony does not ask.
func (a timeSyncArgs) missing(s timeState) []string {
	return slices.DeleteFunc(slices.Clone(a.Servers), func(name string) bool {
		return slices.ContainsFunc(s.sources, func(have timeSource) bool { return have.name == name })
	})
}

func planTime(ctx context.Context, t module.Target, a timeSyncArgs) ([]module.Change, error) {
	module.ClaimOnHost(t, "time synchronization").Arguments(a, "servers")
	module.ClaimOnHost(t, "package chrony").Ensure("present")
	module.ClaimOnHost(t, "unit chrony.service").Set("state", "started")
	s, err := readTime(ctx, t)
	if err != nil {
		return nil, err
	}
	host := t.Host().Name
	var changes []module.Change
	if !s.installed {
		if changes, err = apt.Plan(ctx, t, host, apt.Request{Names: []string{"chrony"}, State: apt.Present, UpdateCache: true}); err != nil {
			return nil, err
		}
	} else if !s.unit.Running() || s.unit.Enabled != "enabled" {
		changes = append(changes, module.Change{
			ID: host + "/chrony", Host: host, Action: module.Update, Summary: "start chrony, now and at each boot", Before: map[string]any{"state": s.unit.Active, "enabled": s.unit.Enabled},
			Apply: func(ctx context.Context, t module.Target) error {
				enable := transport.Command{Script: shares.Systemctl("enable", "--now", "chrony"), Mutates: true}
				return members.Do(ctx, t, t.Host().Name, enable)
			},
		})
	}
	if a.wantsFile(s) {
		if s.installed && !s.folder {
			return nil, &module.Refusal{
				Host: host, Gate: "time servers", Saw: "chrony.conf does not read /etc/chrony/sources.d",
				Want: "Debian's default line: sourcedir /etc/chrony/sources.d", Look: "grep sourcedir /etc/chrony/chrony.conf",
				Fix: "add the line, or write the servers into chrony.conf yourself",
			}
		}
		changes = append(changes, a.fileChange(host, s))
	}
	if s.tracking != nil && s.tracking.Synced && s.tracking.Offset.Abs() > a.MaxOffset && a.Step {
		changes = append(changes, module.Change{
			ID: host + "/step", Host: host, Action: module.Update, Risk: module.RiskDisruptive, Summary: "set the clock", Before: map[string]any{"offset": s.tracking.Offset.String()},
			Apply: func(ctx context.Context, t module.Target) error {
				return members.Do(ctx, t, t.Host().Name, transport.Command{Argv: []string{"chronyc", "makestep"}, Mutates: true})
			},
		})
	}
	if len(changes) == 0 {
		if why := a.off(s); why != nil {
			why.Host = host
			return nil, module.RefuseAsFinding(t, "time sync", finding.Failing, why)
		}
		for _, source := range s.sources {
			if source.reach == "0" && slices.Contains(a.Servers, source.name) {
				t.Output().Found(finding.Finding{
					Subject: "time server " + source.name, Host: host, State: finding.Unreachable, Severity: finding.Warning,
					Text: "time server " + source.name + " has not responded (check: chronyc sources)",
				})
			}
		}
		return nil, nil
	}
	last := changes[len(changes)-1].Apply
	changes[len(changes)-1].Apply = func(ctx context.Context, t module.Target) error {
		if err := last(ctx, t); err != nil {
			return err
		}
		return a.settle(ctx, t)
	}
	return changes, nil
}

// wantsFile reports whether the file of the servers must be written: one of them is not asked, or the file has others.
func (a timeSyncArgs) wantsFile(s timeState) bool {
	if len(a.Servers) == 0 {
		return false
	}
	return len(a.missing(s)) > 0 && s.unit.Running() || !s.unit.Running() && s.own != a.ownText() || s.own != "" && s.own != a.ownText()
}

func (a timeSyncArgs) fileChange(host string, s timeState) module.Change {
	text := a.ownText()
	c := module.Change{ID: host + "/servers", Host: host, Action: module.Update, Summary: "set chrony's time servers to " + strings.Join(a.Servers, ", "), Before: s.own, After: text}
	if s.own == "" {
		c.Action, c.Before = module.Create, nil
	}
	c.Apply = func(ctx context.Context, t module.Target) error {
		conn, err := t.Conn(ctx, host)
		if err != nil {
			return err
		}
		put := func(text string) error {
			f := transport.File{Path: ownSources, Mode: 0o644, Content: strings.NewReader(text), Size: int64(len(text))}
			return conn.Put(ctx, f)
		}
		if err := put(text + safefile.Unloaded); err != nil {
			return err
		}
		if err := members.Do(ctx, t, t.Host().Name, transport.Command{Argv: []string{"chronyc", "reload", "sources"}, Mutates: true}); err != nil {
			return err
		}
		return put(text)
	}
	return c
}

// off says why the clock is not as it should be, nil if it is.
func (a timeSyncArgs) off(s timeState) *module.Refusal {
	r := &module.Refusal{
		Gate: "time synchronisation", Want: fmt.Sprintf("a synchronised clock, at most %s off", humanize.Span(a.MaxOffset)),
		Look: "chronyc tracking; chronyc sources",
	}
	if s.tracking == nil {
		r.Saw, r.Fix = "chrony does not respond", "systemctl status chrony"
		return r
	}
	found := pve.NodeState{Tracking: s.tracking}.ClockFindings(a.MaxOffset)
	if len(found) == 0 {
		return nil
	}
	r.Saw, r.Fix = found[0].Saw, "wait while chrony corrects the clock, or set step = true to correct it immediately"
	if !s.tracking.Synced {
		var silent []string
		for _, source := range s.sources {
			if source.reach == "0" {
				silent = append(silent, source.name)
			}
		}
		r.Fix = "allow UDP port 123 to the time servers, or list other time servers in the argument \"servers\""
		if len(silent) > 0 {
			r.Saw += ": no response from " + strings.Join(silent, ", ")
		}
	}
	return r
}

// settle waits until the clock is right.
func (a timeSyncArgs) settle(ctx context.Context, t module.Target) error {
	return t.WaitFor(ctx, module.Condition{
		Name: "the clock of " + t.Host().Name + " is synchronised", Timeout: a.Wait, Every: time.Second,
		Check: func(ctx context.Context) error {
			s, err := readTime(ctx, t)
			if err != nil {
				return err
			}
			if missing := a.missing(s); len(missing) > 0 {
				return fmt.Errorf("chrony does not use %s", strings.Join(missing, ", "))
			}
			if why := a.off(s); why != nil {
				return errors.New(why.Saw + " (check: " + why.Look + ")")
			}
			return nil
		},
	})
}
