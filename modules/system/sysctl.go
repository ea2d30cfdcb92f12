package system

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/lazy"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/schema"
	"github.com/pxrun/pxrun/internal/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

//go:embed sysctl.md
var sysctlDoc string

// sysctlFile sorts after numbered files and after those of Proxmox VE, such as pve-firewall.conf.
const sysctlFile = "/etc/sysctl.d/zz-pxrun.conf"

type sysctlArgs struct {
	Values map[string]config.Scalar `hcl:"values,optional" doc:"The settings and their values." example:"{ \"vm.swappiness\" = 10 }"`
	Unset  []string                 `hcl:"unset,optional" doc:"Settings to take out of the file. Their running values stay until the next boot."`
}

var sysctlKey = lazy.Compile(`^[a-z]+(\.[A-Za-z0-9_-]+(/[A-Za-z0-9_-]+)*)+$`)

// Validate checks what the tags can't say.
func (a sysctlArgs) Validate() error {
	var errs []error
	if len(a.Values)+len(a.Unset) == 0 {
		errs = append(errs, errors.New("give values, unset or both"))
	}
	for _, key := range a.keys() {
		if value := string(a.Values[key]); !sysctlKey.MatchString(key) || words(value) == "" || strings.ContainsAny(value, "\r\n") {
			errs = append(errs, schema.At("values", fmt.Errorf("%q must be a name like vm.swappiness, with a value of one line", key)))
		}
	}
	for _, key := range a.Unset {
		if _, both := a.Values[key]; both || !sysctlKey.MatchString(key) {
			errs = append(errs, schema.At("unset", fmt.Errorf("%q must be a name like vm.swappiness that is not in values", key)))
		}
	}
	return errors.Join(errs...)
}

func (a sysctlArgs) keys() []string { return slices.Sorted(maps.Keys(a.Values)) }

// words is a text with single spaces: the kernel separates numbers by tabs.
func words(text string) string { return strings.Join(strings.Fields(text), " ") }

func newSysctl() module.Module {
	return module.Define(module.Spec{
		Name: "sysctl", Summary: "Set kernel settings, now and for every boot", Doc: sysctlDoc, ExplicitFacts: true,
	}, module.Funcs[sysctlArgs, struct{}]{
		Probes: func(t module.Target, a sysctlArgs) []module.Probe { return probesOf(t, a.reads()...) },
		Plan:   planSysctl,
	})
}

// readSysctlFiles prints each file after a zero byte and its path, the directories in the order of their precedence.
const readSysctlFiles = `# read the files of sysctl
for f in /etc/sysctl.d/*.conf /run/sysctl.d/*.conf /usr/local/lib/sysctl.d/*.conf /usr/lib/sysctl.d/*.conf; do
	if [ -e "$f" ]; then printf '\000%s\n' "$f"; cat "$f" || exit; fi
done
`

func (a sysctlArgs) reads() []transport.Command {
	cs := []transport.Command{textProbe(sysctlFile), {Script: readSysctlFiles}}
	for _, key := range a.keys() {
		cs = append(cs, transport.Command{Argv: []string{"sysctl", "-n", key}})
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
	for _, f := range laterFiles(results[1].Out()) {
		f, _ = f.afterPlanned(t)
		if key, value := a.overridden(f.text); key != "" {
			return nil, &module.Refusal{
				Host: t.Host().Name, Gate: "set " + key, Saw: fmt.Sprintf("%s is read later at boot, and sets it to %s", f.path, value),
				Want: "no later file with another value", Fix: "remove the setting from that file, for example with an earlier line task",
			}
		}
	}
	running, err := a.planRunning(t, results[2:])
	if err != nil {
		return nil, err
	}
	lasting, err := edit{path: sysctlFile, summary: "update " + sysctlFile, change: byLines(a.editFile), own: true}.plan(t, have)
	return append(running, lasting...), err // a value that the kernel rejects never reaches the file
}

// runningValue is what a change makes of a setting of the running kernel.
type runningValue string

// planRunning compares the running values, which are in the order of the keys.
func (a sysctlArgs) planRunning(t module.Target, values []transport.Result) ([]module.Change, error) {
	var changes []module.Change
	host := t.Host().Name
	for i, key := range a.keys() {
		now, want := words(values[i].Out()), words(string(a.Values[key]))
		c := module.Change{
			ID: host + "/" + key, Host: host, Summary: "set " + key, Action: module.Update, After: want, Intent: edit{},
			Apply: func(ctx context.Context, t module.Target) error { return setRunning(ctx, t, key, want) },
		}
		if values[i].Exit == 0 {
			c.Before = now
		} else if c.Predicted = mayBring(t, key); c.Predicted == "" {
			return nil, &module.Refusal{
				Host: host, Gate: c.Summary, Saw: oneLine(string(values[i].Stderr)), Want: "a setting that the running kernel has",
				Look: "sysctl " + key, Fix: "correct the name, or load the kernel module that has the setting",
			}
		}
		forecast.Add(&c, runningValue(want))
		for p, value := range forecast.Each[runningValue](forecast.Of(t)) {
			if p.ID == c.ID {
				now, c.Before = string(value), string(value)
			}
		}
		if now != want {
			changes = append(changes, c)
		}
	}
	return changes, nil
}

// setRunning reads the value back: the kernel may round it or take only a part, and sysctl does not report every failure.
func setRunning(ctx context.Context, t module.Target, key, value string) error {
	const script = `sysctl -w "$1=$2" >/dev/null && sysctl -n "$1"`
	r, err := run(ctx, t, transport.Command{Script: script, Argv: []string{key, value}, Mutates: true})
	if now := words(r.Out()); err == nil && now != value {
		return fmt.Errorf("%s is %q after it was set to %q: write a value that the kernel accepts, as sysctl -n prints it", key, now, value)
	}
	return err
}

func (a sysctlArgs) editFile(lines []string) ([]string, error) {
	for _, key := range append(a.keys(), a.Unset...) {
		line := ""
		if value, set := a.Values[key]; set {
			line = key + " = " + words(string(value))
		}
		lines = keepLine(lines, func(l string) bool { name, _ := parseSetting(l); return name == key }, line)
	}
	return lines, nil
}

// laterFiles are those that are read after sysctlFile. Of several files with one name, only the first counts.
func laterFiles(out string) (files []textFile) {
	seen := map[string]bool{}
	for _, part := range strings.Split(out, "\x00")[1:] {
		p, text, _ := strings.Cut(part, "\n")
		if name := path.Base(p); name > path.Base(sysctlFile) && !seen[name] {
			seen[name], files = true, append(files, textFile{path: p, exists: true, text: text})
		}
	}
	return files
}

// overridden finds a setting to which a file gives another value.
func (a sysctlArgs) overridden(text string) (key, value string) {
	for line := range strings.Lines(text) {
		key, value := parseSetting(line)
		if want, ours := a.Values[key]; ours && words(string(want)) != value {
			return key, value
		}
	}
	return "", ""
}

var swapSeparators = strings.NewReplacer("/", ".", ".", "/")

// parseSetting reads a line of sysctl.d(5). The key is given with dots; that of a comment matches no setting.
func parseSetting(line string) (key, value string) {
	key, value, found := strings.Cut(line, "=")
	if !found {
		return "", ""
	}
	key = strings.TrimPrefix(strings.TrimSpace(key), "-")
	if i := strings.IndexAny(key, "./"); i >= 0 && key[i] == '/' {
		key = swapSeparators.Replace(key)
	}
	return key, words(value)
}
