package runbooks

import (
	"fmt"
	"reflect"
	"strings"
	"sync"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// Many modules name their object after the task: `task "vm" "db"` creates the VM "db". If that task is in a runbook which
// a task named "shop" calls, the VM is named "shop.db", so that two calls do not collide. This file warns of that prefix.

// namedBy maps a module to the argument that defaults to the task's name, where nameArgument cannot tell from struct tags.
var namedBy = map[string]string{
	"vm": "name", "container": "name", "ha_group": "name", "ha_rule": "name", "ceph_pool": "name", "ceph_fs": "name",
	"storage": "id", "local_disk": "pool", "acme": "account",
}

// warnOfPrefix warns that objects named after the tasks of a called runbook get the calling task's name as a prefix. It
// is silent if the caller sets plain_names.
func (bu *builder) warnOfPrefix(call *hcl.Block, steps []engine.Step) {
	callerHasChosen := bu.plainNames != nil
	isLoopItem := strings.HasSuffix(call.Labels[1], "]") // NAME[KEY]: without the prefix, the items would collide
	if callerHasChosen || isLoopItem {
		return
	}
	tasks := (&engine.Runbook{Steps: steps}).Tasks()
	named := lists.Filter(tasks, func(t *engine.Task) bool { return bu.l.argumentsOf[t].namedAfterTask() })
	if len(named) == 0 {
		return
	}
	first, more := named[0], ""
	if len(named) > 1 {
		more = fmt.Sprintf(" The same applies to %d more.", len(named)-1)
	}
	callingRunbook := bu.hooksOf
	unprefixed := strings.TrimPrefix(first.Label, bu.objectPrefix+call.Labels[1]+".")
	bu.l.report(diag.Warning("Names get a prefix", fmt.Sprintf(
		"The %s %q of the runbook %q is named %q when it is used here.%s To omit the prefix, write "+
			"plain_names = true in the runbook %q. To keep the prefix, for example for existing objects, write plain_names = false.",
		first.Module.Spec().Name, unprefixed, call.Labels[0], first.Label, more, callingRunbook), call.DefRange))
}

// namedAfterTask reports whether the object that the task manages, such as a VM, gets the task's name by default.
func (a *arguments) namedAfterTask() bool {
	name := nameArgument(a.module)
	if name == "" {
		return false
	}
	if attr := a.attribute(name); attr != nil {
		v, diags := a.env.eval(attr.Expr)
		return !diags.HasErrors() && v.IsNull()
	}
	return true
}

// nameArgument is the argument of a module whose default is the task's name; "" if it has none.
func nameArgument(m module.Module) string {
	t := reflect.TypeOf(m.NewArgs())
	key, known := optionalKeys.Load(t)
	if !known {
		key, _ = optionalKeys.LoadOrStore(t, optionalKey(t))
	}
	if key != "" {
		return key.(string)
	}
	if _, has := m.Args().Field(namedBy[m.Spec().Name]); has {
		return namedBy[m.Spec().Name]
	}
	return ""
}

// optionalKeys has the results of optionalKey. Nested calls of runbooks ask for each task many times.
var optionalKeys sync.Map

// optionalKey finds an optional field that identifies the object in Proxmox VE, which the option "key" of its pve tag says.
func optionalKey(t reflect.Type) string {
	if t.Kind() == reflect.Pointer && t.Elem().Kind() == reflect.Struct {
		for _, f := range reflect.VisibleFields(t.Elem()) {
			name, optional := strings.CutSuffix(f.Tag.Get("hcl"), ",optional")
			if optional && strings.Contains(f.Tag.Get("pve"), ",key") {
				return name
			}
		}
	}
	return ""
}
