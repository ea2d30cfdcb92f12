package system

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

//go:embed sysctl.md
var sysctlDoc string

// sysctlFile sorts after numbered files and after those of Proxmox VE, such as pve-firewall.conf.
const sysctlFile = "/etc/sysctl.d/zz-pxrun.conf"

type sysctlArgs struct {
	Values map[string]config.Scalar `hcl:"values,optional" doc:"The settings and their values." example:"{ \"vm.swappiness\" = 10 }"`
	Unset  []string                 `hcl:"unset,optional" doc:"Settings to remove, effective at the next boot."`
}

// Traits implements traits.Declarer.
func (sysctlArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Nodes, Rank: 4}
}

var sysctlKey = lazy.Compile(`^[a-z]+(\.[A-Za-z0-9_-]+(/[A-Za-z0-9_-]+)*)+$`)

// Validate checks what the tags can't say.
func (a sysctlArgs) Validate() error {
	var errs []error
	if len(a.Values)+len(a.Unset) == 0 {
		errs = append(errs, errors.New("specify at least one of the arguments \"values\" and \"unset\""))
	}
	for _, key := range a.keys() {
		if value := string(a.Values[key]); !sysctlKey.MatchString(key) || words(value) == "" || strings.ContainsAny(value, "\r\n") {
			errs = append(errs, schema.At("values", fmt.Errorf("%q must be a name like vm.swappiness, with a value of one line", key)))
		}
	}
	for _, key := range a.Unset {
		if _, both := a.Values[key]; both || !sysctlKey.MatchString(key) {
			errs = append(errs, schema.At("unset", fmt.Errorf("%q must be a name like vm.swappiness, and must not also be in the argument \"values\"", key)))
		}
	}
	return errors.Join(errs...)
}

func (a sysctlArgs) keys() []string { return slices.Sorted(maps.Keys(a.Values)) }

// words is a text with single spaces: the kernel separates numbers by tabs.
func words(text string) string { return strings.Join(strings.Fields(text), " ") }

// spelt is a value as the kernel prints it, which is in decimal also if it was given in hexadecimal.
func spelt(value string) string {
	fields := strings.Fields(value)
	for i, field := range fields {
		if n, err := strconv.ParseUint(field, 0, 64); err == nil && strings.HasPrefix(strings.ToLower(field), "0x") {
			fields[i] = strconv.FormatUint(n, 10)
		}
	}
	return strings.Join(fields, " ")
}

func newSysctl() module.Module {
	return module.Define(module.Spec{
		Name: "sysctl", Summary: "Set sysctl values, now and for every boot", Doc: sysctlDoc,
	}, module.Funcs[sysctlArgs, struct{}]{
		Probes: func(t module.Target, a sysctlArgs) []module.Probe { return probesOf(t, a.reads()...) },
		Plan:   planSysctl,
	})
}

func (a sysctlArgs) reads() []transport.Command {
	cs := []transport.Command{textProbe(sysctlFile), {Script: askSysctl}}
	for _, key := range a.keys() {
		cs = append(cs, transport.Command{Argv: []string{"sysctl", "-n", key}})
	}
	for _, key := range a.keys() {
		cs = append(cs, slices.Concat(ownerReads(key))...)
	}
	return cs
}

func planSysctl(ctx context.Context, t module.Target, a sysctlArgs) ([]module.Change, error) {
	a.claim(t)
	reads := a.reads()
	results, err := lookAll(ctx, t, reads)
	if err != nil {
		return nil, err
	}
	have, err := parseText(sysctlFile, results[0])
	if err = errors.Join(err, results[1].Err(reads[1])); err != nil {
		return nil, err
	}
	taken, err := a.otherOwners(t, results[2+len(a.Values):])
	if err != nil {
		return nil, err
	}
	e := edit{path: sysctlFile, summary: "update " + sysctlFile, change: byLines(a.editFile), own: true}
	own, _ := have.afterPlanned(t)
	if own.text, err = e.change(own.text); err != nil {
		return nil, err
	}
	running, err := a.planRunning(ctx, t, results[2:], taken, bootWrites([]textFile{own}))
	if err != nil {
		return nil, err
	}
	lasting, err := e.plan(t, have)
	if err != nil {
		return nil, err
	}
	files := bootFiles(results[1].Out())
	for i := range files {
		files[i], _ = files[i].afterPlanned(t)
	}
	writes := bootWrites(append(files, textFile{path: sysctlFile, text: own.text}))
	for _, key := range a.keys() {
		const fix = "remove the setting from that file, for example with an earlier \"line\" task"
		switch saw := overruling(writes, key, spelt(string(a.Values[key]))); {
		case saw != "" && len(lasting) > 0:
			return nil, &module.Refusal{Host: t.Host().Name, Gate: "set " + key, Saw: saw, Want: "the same value after a boot", Fix: fix}
		case saw != "":
			reportOverruled(t, key, key+" is overridden: "+saw, fix)
		}
	}
	return append(running, lasting...), nil // a value that the kernel rejects never reaches the file
}

// otherOwners judges the answers to ownerReads. It returns the keys that the firewall would set back within seconds.
func (a sysctlArgs) otherOwners(t module.Target, results []transport.Result) (taken []string, err error) {
	for _, key := range a.keys() {
		ofFirewall, ofModule := ownerReads(key)
		value, late := "", ""
		if len(ofFirewall) > 0 {
			cluster, clusterErr := parseText(ofFirewall[0].Argv[0], results[0])
			node, nodeErr := parseText(ofFirewall[1].Argv[0], results[1])
			if err := errors.Join(clusterErr, nodeErr); err != nil {
				return nil, err
			}
			value, results = firewallValue(unalias(key), cluster.text, node.text), results[2:]
		}
		if len(ofModule) > 0 {
			late, results = strings.TrimSpace(results[0].Out()), results[1:]
		}
		switch {
		case value != "" && value != spelt(string(a.Values[key])):
			taken = append(taken, key)
			reportOverruled(t, key, "the firewall of Proxmox VE sets "+key+" to "+value+" every 10 seconds",
				"remove the setting from the task; the settings nf_conntrack_… are options of the node's firewall (host.fw)")
		case value == "" && late != "" && mayBring(t, late) == "":
			reportOverruled(t, key, "at boot, "+key+" is set before the module "+late+" is loaded, so the value is lost",
				`add "`+late+`" to the "load" argument of an earlier "kernel" task`)
		}
	}
	return taken, nil
}

var ipv6Switch = lazy.Compile(`^net\.ipv6\.conf\.(.+)\.disable_ipv6$`)

// planRunning compares the running values, which are in the order of the keys. file has the settings of all tasks.
func (a sysctlArgs) planRunning(
	ctx context.Context, t module.Target, values []transport.Result, taken []string, file []write,
) ([]module.Change, error) {
	var changes []module.Change
	host := t.Host().Name
	var made []write
	for p, w := range forecast.Each[write](forecast.Of(t)) {
		if p.Host == host {
			made = append(made, w)
		}
	}
	declared := func(key string) write { return write{key: key, value: spelt(string(a.Values[key]))} }
	for _, key := range broadFirst(a.keys(), declared) {
		i := slices.Index(a.keys(), key)
		now, want := spelt(values[i].Out()), declared(key).value
		c := module.Change{
			ID: host + "/" + key, Host: host, Summary: "set " + key, Action: module.Update, After: want, Intent: edit{},
			Apply: func(ctx context.Context, t module.Target) error {
				err := setRunning(ctx, t, key, want)
				for _, w := range file { // what other tasks have set must stay; its interface may be gone
					if _, ours := a.Values[w.key]; err == nil && !ours && declared(key).resets(w.key) != "" {
						_, err = look(ctx, t, transport.Command{Argv: []string{"sysctl", "-w", w.key + "=" + w.value}, Mutates: true})
					}
				}
				return err
			},
		}
		if values[i].Exit == 0 {
			c.Before = now
		} else if c.Predicted = mayBring(t, key); c.Predicted == "" {
			return nil, &module.Refusal{
				Host: host, Gate: c.Summary, Saw: oneLine(string(values[i].Stderr)), Want: "a setting that the running kernel has",
				Look: "sysctl " + key, Fix: "correct the name, or load the kernel module that has the setting",
			}
		}
		forecast.Add(&c, declared(key))
		for _, w := range made {
			if value := w.leaves(key); value != "" {
				now, c.Before = value, value
			}
		}
		if now != want && !slices.Contains(taken, key) {
			if m := ipv6Switch.FindStringSubmatch(key); m != nil && want != "0" {
				members.NoteIPv6Loss(ctx, t, &c, swapSeparators.Replace(m[1]))
			}
			changes, made = append(changes, c), append(made, declared(key))
		}
	}
	return changes, nil
}

// setRunning reads the value back: the kernel may round it or take only a part, and sysctl does not report every failure.
func setRunning(ctx context.Context, t module.Target, key, value string) error {
	const script = `sysctl -w "$1=$2" >/dev/null && sysctl -n "$1"`
	r, err := run(ctx, t, transport.Command{Script: script, Argv: []string{key, value}, Mutates: true})
	if now := spelt(r.Out()); err == nil && now != value {
		return fmt.Errorf("%s is %q after it was set to %q: write a value that the kernel accepts, as sysctl -n prints it", key, now, value)
	}
	return err
}

func (a sysctlArgs) editFile(lines []string) ([]string, error) {
	for _, key := range append(a.keys(), a.Unset...) {
		line := ""
		if value, set := a.Values[key]; set {
			line = key + " = " + spelt(string(value))
		}
		lines = keepLine(lines, func(l string) bool { name, _ := parseSetting(l); return name == key }, line)
	}
	return broadFirst(lines, func(line string) (w write) { w.key, w.value = parseSetting(line); return w }), nil
}

var swapSeparators = strings.NewReplacer("/", ".", ".", "/")

// parseSetting reads a line of sysctl.d(5). The key is given with dots; a comment has none.
func parseSetting(line string) (key, value string) {
	key, value, found := strings.Cut(strings.TrimSpace(line), "=")
	if !found && !strings.HasPrefix(key, "-") || strings.ContainsAny(key, "#;") {
		return "", ""
	}
	key = strings.TrimPrefix(strings.TrimSpace(key), "-")
	if i := strings.IndexAny(key, "./"); i >= 0 && key[i] == '/' {
		key = swapSeparators.Replace(key)
	}
	return key, spelt(value)
}
