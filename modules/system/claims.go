package system

import (
	"regexp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/claim"
)

// Works implements claim.Imperative.
func (commandArgs) Works() {}

// Works implements claim.Imperative.
func (scriptArgs) Works() {}

// ownToNode matches the links in /etc/pve that lead to another folder on each node.
var ownToNode = lazy.Compile(`^/etc/pve/(local|qemu-server|lxc|openvz)/`)

// pathOf is a path of the task's host. The nodes of a cluster share those in /etc/pve.
func pathOf(t module.Target, path string) claim.Object {
	if cluster := t.Host().Cluster; cluster != "" && strings.HasPrefix(path, "/etc/pve/") && !ownToNode.MatchString(path) {
		return module.Claim(t, cluster+" "+path, path)
	}
	return module.ClaimOnHost(t, path)
}

func numeric(name string) bool { return strings.Trim(name, "0123456789") == "" }

// claim takes the path that links lead to.
func (a fileArgs) claim(t module.Target, path string, want content) {
	o := pathOf(t, path)
	if !o.Ensure(a.State) || a.keepsExisting() {
		return
	}
	if a.Mode.isSymbolic() { // it leaves other bits to other tasks
		a.Mode = ""
	}
	o.Same = func(field, x, y string) bool { // only the host knows the number of a name
		return (field == "owner" || field == "group") && numeric(x) != numeric(y)
	}
	o.Arguments(a, "state", "target", "mode", "owner", "group")
	if o.Hidden = true; want.local != "" {
		o.Set("large content", want.sum)
	} else if want.given {
		o.Set("content", string(want.text))
	}
}

// claim covers a line or a block. It contradicts a whole content that the task would edit, and a line that it would
// replace or remove.
func (a lineArgs) claim(t module.Target, path string) {
	o, line := pathOf(t, path), a.Line.Reveal()
	if !a.Mode.isSymbolic() {
		o.Arguments(a, "mode")
	}
	if a.Replace.Given() {
		a.claimReplacement(o, t.Tasks().HasCondition())
		return
	}
	part, value := "a line", line
	if a.Marker != "" {
		part, value = "block "+a.Marker, strings.TrimSuffix(a.Block.Reveal(), "\n")
	}
	if a.Ensure == "absent" {
		value = ""
	} else {
		o.Ensure(a.Ensure)
	}
	o.Hidden = a.Marker != "" || a.Line.Sensitive()
	match := regexp.MustCompile(a.Match) // Validate has compiled it
	o.Part("content", part, value, func(by claim.Claim) bool {
		if by.Part == "" {
			lines, change := strings.Split(strings.TrimSuffix(by.Value, "\n"), "\n"), a.editLine
			if a.Marker != "" {
				change = a.editBlock
			}
			edited, refusal := change(slices.Clone(lines))
			return refusal != nil || !slices.Equal(edited, lines)
		}
		hit := a.Marker != "" || by.Value != "" && (by.Value == line || a.Match != "" && match.MatchString(by.Value))
		if by.Part == mountEntry {
			return a.Marker == "" && value == "" && hit
		}
		return by.Part == part && by.Value != value && hit
	})
}

const mountEntry = "a mount"

// claim also covers the entry in /etc/fstab. That contradicts a content, a line or a block that the task would edit.
func (a mountArgs) claim(t module.Target) {
	entry := ""
	if o := module.ClaimOnHost(t, "mount "+a.Path); o.Ensure(a.Ensure) {
		o.Arguments(a, "source", "type", "options")
		entry = strings.Join(a.entry(), " ")
	}
	pathOf(t, fstab).Part("content", mountEntry, entry, func(by claim.Claim) bool {
		lines := strings.Split(by.Value, "\n")
		if by.Part == mountEntry || by.Part != "" && !slices.ContainsFunc(lines, a.lists) {
			return false
		}
		edited, err := a.editTable(slices.Clone(lines))
		return err != nil || !slices.Equal(edited, lines)
	})
}

// claimGroups contradicts another complete list of groups. With append, it contradicts only a list that lacks a group.
func (a accountArgs) claimGroups(o claim.Object) {
	if !a.Append {
		o.Arguments(a, "groups")
		return
	}
	for _, group := range a.Groups {
		o.Part("groups", "the group "+group, group, func(by claim.Claim) bool {
			return by.Part == "" && !slices.Contains(strings.Split(by.Value, ","), group)
		})
	}
}

// claim takes the unit's own name, not an alias.
func (a serviceArgs) claim(t module.Target, unit string) {
	if a.State != "" && a.State != "stopped" {
		a.State = "started"
	}
	o := module.ClaimOnHost(t, "unit "+unit)
	o.Arguments(a, "state", "enabled", "masked")
	if a.Masked == nil && a.needsUnit() {
		o.Set("masked", "false")
	}
}

func (a sysctlArgs) claim(t module.Target) {
	o := module.ClaimOnHost(t, "sysctl")
	o.Same = func(_, a, b string) bool { return spelt(a) == spelt(b) }
	for key, value := range a.Values {
		o.Set(key, string(value))
	}
	o.SetAll(nil, a.Unset...)
}
