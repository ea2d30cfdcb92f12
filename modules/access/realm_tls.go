package access

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
	"github.com/zclconf/go-cty/cty"
)

// Proxmox VE's defaults for a directory are no TLS and no verification, which expose the password of every login.

const plainLDAP = "ldap"

func isDirectory(realm object.Values) bool { return realm["type"] == "ldap" || realm["type"] == "ad" }

// protocolOf is the mode that a realm's values mean.
func protocolOf(realm object.Values) string {
	if config.Bool(realm["secure"]) {
		return cmp.Or(realm["mode"], "ldaps")
	}
	return cmp.Or(realm["mode"], plainLDAP)
}

// defaultProtection returns the parameters that a step adds to those of its task. Only a new realm gets any.
func defaultProtection(step reconcile.Step) object.Values {
	want := step.Want.Values
	if step.Action != module.Create || !isDirectory(want) {
		return nil
	}
	declares := func(name string) bool {
		_, declared := want[name]
		return declared
	}
	added := object.Values{}
	if !declares("mode") && !declares("secure") {
		added["mode"] = "ldaps"
		if want["port"] == "389" || want["port"] == "3268" { // LDAP and AD's global catalog begin without TLS there
			added["mode"] = "ldap+starttls"
		}
	}
	if !declares("verify") && cmp.Or(added["mode"], protocolOf(want)) != plainLDAP {
		added["verify"] = "1"
	}
	return added
}

func describeProtection(_ realmArgs, step reconcile.Step, c *module.Change) {
	if after, isMap := c.After.(map[string]any); isMap {
		for name, value := range defaultProtection(step) {
			after[name] = value
		}
	}
}

func callsWithProtection(step reconcile.Step, usual api.Call) []api.Call {
	for name, value := range defaultProtection(step) {
		usual.Params.Set(name, value)
	}
	if step.Action == module.Create && isDirectory(step.Want.Values) && !usual.Params.Has("secure") {
		// These values are Proxmox VE's defaults. Without them, a recovered realm is the same as the imported one.
		for name, unset := range map[string]string{"mode": plainLDAP, "verify": "0"} {
			if usual.Params.Get(name) == unset {
				usual.Params.Del(name)
			}
		}
	}
	return []api.Call{usual}
}

// importProtection states what a realm lacks, so that a recovery creates the realm as it was.
func importProtection(_ *reconcile.Session, all object.Objects, tasks []object.Declared) []object.Declared {
	for i, task := range tasks {
		lacking := object.Arg{Name: "verify", Value: cty.False}
		switch realm := all[task.Name]; {
		case !isDirectory(realm):
			continue
		case protocolOf(realm) == plainLDAP:
			lacking = object.Arg{Name: "mode", Value: cty.StringVal(plainLDAP)}
		}
		if !slices.ContainsFunc(task.Args, func(arg object.Arg) bool { return arg.Name == lacking.Name }) {
			tasks[i].Args = append(task.Args, lacking)
		}
	}
	return tasks
}
