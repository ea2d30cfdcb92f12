package ceph

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/base/unread"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/existing"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
	"github.com/zclconf/go-cty/cty"
)

//go:embed ceph_config.md
var configDoc string

type configArgs struct {
	Who      string                   `hcl:"who,optional" default:"global" doc:"The daemons, such as osd, osd.3 or osd/class:ssd." example:"\"osd/class:ssd\""`
	Settings map[string]config.Scalar `hcl:"settings,optional" doc:"A map from option name to value. Other settings are not changed." example:"{ osd_memory_target = \"6G\" }"`
	Secrets  map[string]secret.String `hcl:"secrets,optional" doc:"Settings whose values are secret."`
	Remove   []string                 `hcl:"remove,optional" doc:"Names of settings to remove."`
}

// Traits implements traits.Declarer.
func (configArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:     traits.Ceph,
		Rank:      10,
		Effects:   forecast.Ceph,
		DependsOn: append(setup(), "ceph_mgr_module"),
		Part:      traits.BeforeRestore,
	}
}

var (
	whoForm     = lazy.Compile(`^(global|(mon|mgr|osd|mds|client)(\.[^/:\s]+)?)(/\w+:[^/:\s]+){0,2}$`)
	settingName = lazy.Compile(`^(\w+|mgr(/[\w.-]+){2,3})$`)
	// cephsOwn are settings that Ceph and pveceph make by themselves.
	cephsOwn = lazy.Compile(`^(osd_mclock_max_capacity_iops_|auth_allow_insecure_global_id_reclaim$|mgr/telemetry/)`)
)

// who is in the order in which Ceph shows it: the section, the location, the class.
func (a configArgs) who() string {
	parts := strings.Split(a.Who, "/")
	if strings.Contains(parts[0], ":") {
		parts = append([]string{"global"}, parts...)
	}
	if len(parts) == 3 && strings.HasPrefix(parts[1], "class:") {
		parts[1], parts[2] = parts[2], parts[1]
	}
	return strings.Join(parts, "/")
}

// objects has one object for each setting. Its key is "WHO NAME".
func (a configArgs) objects() (all []object.Object) {
	add := func(name string, o object.Object) {
		if !strings.HasPrefix(name, "mgr/") {
			name = config.CephKey(name)
		}
		o.Key = a.who() + " " + name
		all = append(all, o)
	}
	hidden := func(value secret.String) object.Object {
		return object.Object{Secrets: map[string][]secret.String{"value": {value}}}
	}
	for name, value := range a.Settings {
		if secret.ByName(name, string(value)) {
			add(name, hidden(secret.New(string(value))))
		} else {
			add(name, object.Object{Values: object.Values{"value": string(value)}})
		}
	}
	for name, value := range a.Secrets {
		add(name, hidden(value))
	}
	for _, name := range a.Remove {
		add(name, object.Object{Absent: true})
	}
	// Until this switch is on, OSDs under mClock delete the limits of recovery.
	order := func(o object.Object) string { return strings.Replace(o.Key, " osd_mclock_override_", " ", 1) }
	slices.SortFunc(all, func(a, b object.Object) int { return strings.Compare(order(a), order(b)) })
	return all
}

// Validate checks the forms.
func (a configArgs) Validate() error {
	if !whoForm.MatchString(a.who()) {
		return schema.At("who", fmt.Errorf("%q is not a valid target: use a form such as global, osd, osd.3 or osd/host:pve1", a.Who))
	}
	all := a.objects()
	for i, o := range all {
		switch _, name, _ := strings.Cut(o.Key, " "); {
		case !settingName.MatchString(name):
			return fmt.Errorf("%q is not a valid setting name", name)
		case i > 0 && all[i-1].Key == o.Key:
			return fmt.Errorf("%s is specified twice", name)
		case o.Values != nil && o.Values["value"] == "":
			return fmt.Errorf("%s is empty: to unset the setting, list it in the argument \"remove\"", name)
		case strings.HasPrefix(name, "mgr/") && !o.Absent && !strings.HasPrefix(a.Who, "mgr") && a.Who != "global":
			return fmt.Errorf(`only Ceph managers read the setting %s: set who = "mgr"`, name)
		}
	}
	if len(all) == 0 {
		return errors.New("at least one of the arguments \"settings\", \"secrets\" or \"remove\" is required")
	}
	return nil
}

// askJSON asks the monitors. Without any, the answer stays as it is.
func askJSON(ctx context.Context, s *reconcile.Session, answer any, question ceph.Question) error {
	const script = `timeout -k 1 10 sh -c '` + frame.Present + `present "$1" && grep -qs mon.host "$1"' sh /etc/pve/ceph.conf
case $? in 0) ;; 1|2) exit 0;; *) exit 1;; esac
(` + ceph.IfAble + `) || { printf elsewhere; exit 0; }
`
	out, err := s.Run(ctx, transport.Command{Script: script + ceph.Script(ceph.Seconds, question)})
	if err != nil || out == "" {
		return err
	}
	if out == "elsewhere" {
		return fmt.Errorf("%s has no connection to a monitor: %w", s.Node, existing.ErrElsewhere)
	}
	return json.Unmarshal([]byte(unread.FiniteJSON(out)), answer)
}

// defineKind makes a module of a kind whose objects the monitors keep. kind gets the world of one plan; nil in an import.
func defineKind[A any](spec module.Spec, kind func(*world) reconcile.Kind[A]) module.Module {
	plan := func(ctx context.Context, t module.Target, w *world, a A) (changes []module.Change, err error) {
		if k := kind(w); w.answers(k.Noun + " " + t.Task()) {
			s, err := reconcile.OpenOn(ctx, t, w.actor(), k.Noun)
			if err != nil {
				return nil, err
			}
			if changes, err = reconcile.NewPlanner(k).Plan(ctx, s, a); err != nil {
				return nil, err
			}
		}
		return w.done(t, changes)
	}
	return reconcile.DefineWith(spec, reconcile.NewPlanner(kind(nil)), onWorld(plan))
}

var settings = &reconcile.Collection{
	Name: "ceph_config", Noun: "Ceph setting", Path: "/ceph/config",
	List: func(ctx context.Context, s *reconcile.Session) (object.Objects, error) {
		var rows []struct{ Section, Mask, Name, Value string }
		err := askJSON(ctx, s, &rows, ceph.Ask("", "config dump"))
		all := object.Objects{}
		for _, r := range rows {
			all[strings.TrimSuffix(r.Section+"/"+r.Mask, "/")+" "+r.Name] = object.Values{"value": r.Value}
		}
		return all, err
	},
}

func cephConfig() module.Module {
	spec := module.Spec{Summary: "Declare settings in Ceph's configuration database", Doc: configDoc}
	return defineKind(spec, func(w *world) reconcile.Kind[configArgs] {
		restart := map[string]bool{}
		return reconcile.Kind[configArgs]{
			Collection: settings, Write: writeSetting, Import: importSettings,
			Wants: func(a configArgs, _ object.Object) []object.Object { return a.objects() },
			Diff:  object.Fields{{Name: "value", Arg: "settings"}}.Diff,
			Resolve: func(ctx context.Context, s *reconcile.Session, _ configArgs, have object.Values, want *object.Object) (err error) {
				restart[want.Key], err = w.resolveSetting(ctx, s, have, want)
				return err
			},
			Holds: func(_ context.Context, _ *reconcile.Session, step reconcile.Step, _ string, v []secret.String) (bool, error) {
				return step.Have["value"] == v[0].Reveal(), nil
			},
			Describe: func(_ configArgs, step reconcile.Step, c *module.Change) {
				if _, name, _ := strings.Cut(step.Want.Key, " "); step.Want.Absent && secret.ByName(name, step.Have["value"]) {
					c.Before = map[string]any{"value": secret.Masked}
				}
				if restart[step.Want.Key] {
					c.Summary += "; daemons read it at their next start"
				}
			},
		}
	})
}

// resolveSetting has Ceph say what a setting takes, and gives the value the form in which Ceph stores it. restart says that
// running daemons will not notice it.
func (w *world) resolveSetting(ctx context.Context, s *reconcile.Session, have object.Values, want *object.Object) (restart bool, err error) {
	who, name, _ := strings.Cut(want.Key, " ")
	section, _, _ := strings.Cut(who, "/")
	value, open := want.Values["value"]
	if !open {
		value = want.Secrets["value"][0].Reveal()
	}
	if !open && strings.Contains(value, "\n") {
		return false, s.Refuse("the secret has several lines", "one line", "remove the line breaks from the secret")
	}
	inFile := w.Conf.Overruling(section, name)
	if !w.Answers || have["value"] == value && len(inFile) == 0 {
		return false, nil
	}
	o, err := module.Remember(s.Target, "ceph option "+name, module.AcrossSettings, func() (o ceph.Option, err error) {
		return o, askJSON(ctx, s, &o, ceph.Question{Prefix: "config help", Key: name})
	})
	if exit, ok := errors.AsType[*transport.ExitError](err); ok && exit.Exit == 2 { // ENOENT
		return false, unknownSetting(ctx, s, name)
	} else if err != nil {
		return false, err
	}
	if slices.Contains(o.Flags, "no_mon_update") {
		return false, s.Refuse("this setting cannot be stored in the configuration database", "a setting that the monitors can store", "add the setting to /etc/pve/ceph.conf")
	}
	if value, err = o.Normal(value); err != nil {
		return false, s.Refuse(err.Error(), "a valid value", "correct the value: the command ceph config help "+name+" describes the setting")
	}
	if open {
		want.Values["value"] = value
	} else {
		want.Secrets["value"][0] = secret.New(value)
	}
	for _, other := range slices.Sorted(maps.Keys(inFile)) {
		if normal, _ := o.Normal(inFile[other]); normal != value { // an invalid one differs too
			s.Target.Output().Found(finding.Finding{
				Subject: "Ceph setting " + want.Key, State: finding.Overruled, Fix: "remove the setting from /etc/pve/ceph.conf, and restart the daemons",
				Text: fmt.Sprintf("%s for %s is overridden by section [%s] of /etc/pve/ceph.conf", name, who, other),
			})
		}
	}
	return !o.Runtime, nil
}

func unknownSetting(ctx context.Context, s *reconcile.Session, name string) error {
	fix := "correct the name: the command ceph config ls lists all settings"
	if strings.HasPrefix(name, "mgr/") {
		if s.Forecast = forecast.Of(s.Target).MayBring(forecast.Installs, "the setting "+name); s.Forecast != "" ||
			s.Planned(mgrModules, strings.Split(name, "/")[1]) != nil {
			s.Forecast = cmp.Or(s.Forecast, "an earlier task enables the manager module that has this setting")
			return nil
		}
		fix = "correct the name, or enable the setting's module with an earlier ceph_mgr_module task"
	}
	var names []string
	if err := askJSON(ctx, s, &names, ceph.Ask("", "config ls")); err != nil {
		return err
	}
	return s.Refuse("Ceph has no setting "+name+"."+diag.DidYouMean(name, names), "a valid Ceph setting", fix)
}

func writeSetting(ctx context.Context, s *reconcile.Session, step reconcile.Step) error {
	who, name, _ := strings.Cut(step.Want.Key, " ")
	switch {
	case step.Want.Absent:
		return tell(ctx, s.Target, s.Node, "config", "rm", who, name)
	case step.Want.Secrets == nil:
		return tell(ctx, s.Target, s.Node, "config", "set", who, name, "--", step.Want.Values["value"])
	}
	// Without arguments, ceph reads commands, in which it takes no "--". Its status says nothing: the next plan is the proof.
	quoted := "'--value=" + strings.ReplaceAll(step.Want.Secrets["value"][0].Reveal(), "'", `'\''`) + "'"
	_, err := s.Run(ctx, transport.Command{
		Script: "exec " + ceph.Program + " >/dev/null 2>&1", Stdin: fmt.Appendf(nil, "config set %s %s %s\n", who, name, quoted), Mutates: true,
	})
	return err
}

// importSettings makes one task for each target.
func importSettings(_ *reconcile.Session, all object.Objects, usual []object.Declared) (tasks []object.Declared) {
	var values map[string]cty.Value
	for _, one := range usual {
		who, name, _ := strings.Cut(one.Name, " ")
		value := all[one.Name]["value"]
		if cephsOwn.MatchString(name) {
			continue
		}
		if len(tasks) == 0 || tasks[len(tasks)-1].Name != "ceph_"+who {
			tasks, values = append(tasks, object.Declared{Name: "ceph_" + who}), map[string]cty.Value{}
		}
		task := &tasks[len(tasks)-1]
		if secret.ByName(name, value) || secret.InText(value) || value == "" {
			task.Notes = append(task.Notes, "not imported: Ceph setting "+one.Name+", which is secret or empty")
			continue
		}
		values[name], task.IDs = cty.StringVal(value), append(task.IDs, one.IDs...)
		task.Args = []object.Arg{{Name: "who", Value: cty.StringVal(who)}, {Name: "settings", Value: cty.ObjectVal(values)}}
	}
	return tasks
}
