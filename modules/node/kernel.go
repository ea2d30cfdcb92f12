package node

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/kernel"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

//go:embed kernel.md
var kernelDoc string

type kernelArgs struct {
	Arguments []string `hcl:"arguments,optional" doc:"Boot arguments, replacing those with the same key." example:"[\"iommu=pt\"]"`
	Remove    []string `hcl:"remove_arguments,optional" doc:"Boot arguments to remove: KEY or KEY=VALUE." example:"[\"quiet\"]"`
	Load      []string `hcl:"load,optional" doc:"Modules to load now and at every boot." example:"[\"vfio_pci\"]"`
	Blacklist []string `hcl:"blacklist,optional" doc:"Modules that must not be loaded automatically." example:"[\"nouveau\"]"`
	Reset     []string `hcl:"reset_modules,optional" doc:"Modules to remove from the blacklists and from the lists to load at boot."`
	ARCMax    string   `hcl:"zfs_arc_max,optional" doc:"The maximum size of the ZFS cache (ARC)." example:"\"16GiB\""`
	ARCMin    string   `hcl:"zfs_arc_min,optional" doc:"The minimum size of the ZFS cache (ARC)." example:"\"1GiB\""`
	Pin       *string  `hcl:"pin,optional" doc:"Installed kernel to always boot. \"\" unpins it." example:"\"6.14.11-4-pve\""`

	Options map[string]map[string]config.Scalar `hcl:"module_options,optional" doc:"Options by module. \"\" removes an option." example:"{ kvm = { ignore_msrs = 1 } }"`
	Menu    map[string]config.Scalar            `hcl:"grub_menu,optional" doc:"GRUB's timeout (seconds), timeout_style and terminal. \"\" removes a setting." example:"{ timeout = 10 }"`
}

// Traits implements traits.Declarer.
func (*kernelArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:   traits.Nodes,
		Rank:    3,
		Effects: forecast.Devices,
		Part:    traits.BeforeRestore,
		Import:  traits.Import{Runbook: "nodes"},
	}
}

// Validate checks what needs no node.
func (a *kernelArgs) Validate() error {
	_, err := a.want()
	return err
}

// declaration collects the settings of a task, and what is wrong with them.
type declaration struct {
	kernel.Want
	errs []error
}

func (d *declaration) set(argument string, k kernel.Setting, value string) {
	err := k.Check(value)
	if old, twice := d.Values[k]; err == nil && twice && old != value {
		err = fmt.Errorf("%s contradicts another argument of the task", cmp.Or(k.Name, k.Kind))
	}
	d.Values[k], d.errs = value, append(d.errs, schema.At(argument, err))
}

func (d *declaration) arguments(set, remove []string) {
	for name, list := range map[string][]string{"arguments": set, "remove_arguments": remove} {
		if wrong, ok := lists.Find(list, func(a string) bool { return len(strings.Fields(a)) != 1 }); ok {
			d.errs = append(d.errs, schema.At(name, fmt.Errorf("%q is not a single boot argument: use a separate string for each argument", wrong)))
			return
		}
	}
	values := kernel.ArgumentValues(set)
	for _, k := range values.Sorted() {
		d.set("arguments", k, values[k])
	}
	for _, argument := range remove {
		k := kernel.ArgumentOf(argument)
		if !strings.Contains(argument, "=") || slices.Contains(set, argument) {
			d.set("remove_arguments", k, "")
			continue
		}
		d.Without, d.errs = append(d.Without, argument), append(d.errs, schema.At("remove_arguments", k.Check(argument)))
	}
}

func (d *declaration) modules(argument string, names []string, load, blacklist string) {
	for _, name := range names {
		d.set(argument, kernel.Setting{Kind: kernel.Load, Name: kernel.Canonical(name)}, load)
		if d.errs[len(d.errs)-1] == nil {
			d.set(argument, kernel.Setting{Kind: kernel.Blacklist, Name: kernel.Canonical(name)}, blacklist)
		}
	}
}

func (d *declaration) size(argument string, k kernel.Setting, text string) {
	switch n, err := input.Size(text); {
	case text == "":
	case err != nil:
		d.errs = append(d.errs, schema.At(argument, err))
	case n == 0:
		d.errs = append(d.errs, schema.At(argument, fmt.Errorf(`0 is not a valid limit. To remove the limit, set module_options = { zfs = { %s = "" } }`, argument)))
	default:
		d.set(argument, k, strconv.FormatInt(n, 10))
	}
}

func (a *kernelArgs) want() (kernel.Want, error) {
	d := declaration{Want: kernel.Want{Values: kernel.Values{}}}
	d.arguments(a.Arguments, a.Remove)
	d.modules("load", a.Load, kernel.On, "")
	d.modules("blacklist", a.Blacklist, "", kernel.On)
	d.modules("reset_modules", a.Reset, "", "")
	for _, name := range slices.Sorted(maps.Keys(a.Options)) {
		for _, option := range slices.Sorted(maps.Keys(a.Options[name])) {
			k := kernel.Setting{Kind: kernel.Option, Name: kernel.Canonical(name + "." + option)}
			d.set("module_options", k, string(a.Options[name][option]))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(a.Menu)) {
		d.set("grub_menu", kernel.Setting{Kind: kernel.Menu, Name: name}, string(a.Menu[name]))
	}
	d.size("zfs_arc_max", kernel.ARCMax, a.ARCMax)
	d.size("zfs_arc_min", kernel.ARCMin, a.ARCMin)
	if a.Pin != nil {
		d.set("pin", kernel.Setting{Kind: kernel.Pin}, *a.Pin)
	}
	return d.Want, errors.Join(d.errs...)
}

// kernelModule can also list a node's settings.
type kernelModule struct{ module.Module }

func kernelSettings() module.Module {
	return kernelModule{module.Define(module.Spec{
		Name: "kernel", Summary: "Set boot arguments, kernel modules, the ZFS cache limit and a kernel pin", Doc: kernelDoc,
	}, module.Funcs[kernelArgs, struct{}]{
		Probes: func(t module.Target, a kernelArgs) []module.Probe {
			want, _ := a.want() // Plan reports the error
			return []module.Probe{{Host: t.Host().Name, Command: kernelProbe(want)}}
		},
		Plan: planKernel,
	})}
}

func kernelProbe(want kernel.Want) transport.Command {
	return frame.Command(time.Minute, kernel.Read(want))
}

func readKernel(ctx context.Context, conn transport.Conn, want kernel.Want) (kernel.State, error) {
	answers, err := frame.Ask(ctx, conn, kernelProbe(want))
	if err != nil {
		return kernel.State{}, fmt.Errorf("cannot read the kernel settings: %w", err)
	}
	return kernel.Parse(answers.Get(kernel.Read(want).Name))
}

var disablesIPv6 = lazy.Compile(`adds argument ipv6\.disable(_ipv6)? 1`)

func planKernel(ctx context.Context, t module.Target, a kernelArgs) ([]module.Change, error) {
	a.claim(t)
	host := t.Host().Name
	want, err := a.want()
	if err != nil {
		return nil, err
	}
	conn, err := t.Conn(ctx, host)
	if err != nil {
		return nil, err
	}
	s, err := readKernel(ctx, conn, want)
	if err != nil {
		return nil, err
	}
	p, refusal := s.Plan(want)
	for _, f := range p.Findings {
		f.Host = host
		t.Output().Found(f)
	}
	switch {
	case refusal != nil:
		return nil, refusal.Refusal(host, "kernel settings of "+host)
	case !p.Empty():
		c := kernelChange(host, p)
		if disablesIPv6.MatchString(describeEdits(p)) {
			members.NoteIPv6Loss(ctx, t, &c, "all")
		}
		return []module.Change{c}, warnOfGuests(ctx, t, conn, p)
	case len(p.Reboot) > 0:
		t.Output().Found(finding.Finding{
			Subject: "the kernel settings", Host: host, State: finding.Pending,
			Text: "a reboot is due for " + names(p.Reboot) + ": pxrun apply rolling_reboot",
		})
	}
	return nil, nil
}

func names(settings []kernel.Setting) string {
	return strings.Join(lists.Map(settings, kernel.Setting.String), ", ")
}

func shown(values kernel.Values) map[string]any {
	fields := map[string]any{}
	for k, value := range values {
		if value != "" {
			fields[k.String()] = value
		}
	}
	return fields
}

func kernelChange(host string, p kernel.Plan) module.Change {
	c := module.Change{
		ID: host + "/kernel", Host: host, Action: module.Update, Before: shown(p.Before), After: shown(p.After),
		Summary: "change " + names(p.After.Sorted()),
		Apply: func(ctx context.Context, t module.Target) error {
			command := transport.Command{Script: p.Script(), Mutates: true, Timeout: 20 * time.Minute}
			r, err := members.Try(ctx, t, host, command)
			if err == nil && r.Exit != 0 {
				err = fmt.Errorf("exit %d: %s", r.Exit, strings.TrimSpace(string(r.Stderr)))
			}
			if err != nil {
				return fmt.Errorf("cannot change the kernel settings: %w\n  next: apply the task again before the node reboots", err)
			}
			return nil
		},
	}
	if len(p.After) == 0 {
		c.Summary = "finish an interrupted change of the kernel settings"
	}
	if len(p.Updates) > 0 {
		c.Summary += "; run " + strings.Join(p.Updates, " and ")
	}
	if len(p.Reboot) > 0 {
		c.Intent, c.Impact.Warnings = kernel.NeedsReboot{}, []string{"needs a reboot: " + names(p.Reboot)}
	}
	return c
}
