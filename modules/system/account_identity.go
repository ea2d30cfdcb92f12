package system

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/modules/internal/applied"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// This file decides about an account's user ID, primary group and home directory.

// noHome is Debian's home directory for accounts without one. It must never exist.
const noHome = "/nonexistent"

// assignedID is carried by a change that gives a user or group a declared ID.
type assignedID struct{ noun, name, id string }

func idText(id *int) string {
	if id == nil {
		return ""
	}
	return strconv.Itoa(*id)
}

func (a accountArgs) validateIdentity(errs *problems) {
	outside := func(id *int) bool { return id != nil && (*id < 0 || int64(*id) > 4294967294) }
	errs.add(outside(a.UID), "uid", "must be between 0 and 4294967294")
	errs.add(outside(a.GID), "gid", "must be between 0 and 4294967294")
	errs.add(a.Group != "" && (!userName.MatchString(a.Group) || numeric(a.Group)), "group", "not a valid group name")
	validHome := a.Home == "" || a.Home == "/" || plainPath(strings.TrimSuffix(a.Home, "/"))
	errs.add(!validHome || strings.Contains(a.Home, ":"), "home", "must be an absolute path without colons and without \".\" or \"..\" components")
}

// primaryGroup is the declared primary group; "" if the task leaves that to the host.
func (a accountArgs) primaryGroup() string {
	if a.GID != nil {
		return cmp.Or(a.Group, a.Name)
	}
	return a.Group
}

func (a accountArgs) changesUID(s accountState) bool {
	return a.UID != nil && (!s.exists || *a.UID != s.uid)
}

func (a accountArgs) changesGroup(s accountState) bool {
	return a.primaryGroup() != "" && (!s.exists || a.primaryGroup() != s.primary)
}

func (a accountArgs) changesHome(s accountState) bool {
	return a.Home != "" && (!s.exists || a.usualHome() != path.Clean(s.oldHome))
}

func (a accountArgs) changesIdentity(s accountState) bool {
	return a.changesUID(s) || a.changesGroup(s) || a.changesHome(s)
}

func (a accountArgs) createsHome() bool {
	return (a.CreateHome == nil || *a.CreateHome) && a.usualHome() != noHome
}

// requiredHome is the home directory that even an existing account must have, because the task names it or asks to create it.
func (a accountArgs) requiredHome() string {
	if a.CreateHome != nil && *a.CreateHome {
		return a.usualHome()
	}
	return a.Home
}

// newHome is the home directory that the task creates; "" if there is none.
func (a accountArgs) newHome(s accountState) string {
	if !a.createsHome() || s.facts["home"] != "" || s.exists && path.Clean(s.home) != path.Clean(a.requiredHome()) {
		return ""
	}
	return a.usualHome()
}

// mayAdoptHome reports whether the account may get an existing directory: its own, or a chosen one without SSH keys.
func (a accountArgs) mayAdoptHome(s accountState) bool {
	owner := s.facts["home"]
	owns := owner == idText(a.UID) || (s.exists && owner == strconv.Itoa(s.uid))
	chosen := a.Home != "" || !a.createsHome()
	return owner == "" || owns || (chosen && s.facts["home_keys"] == "")
}

var essentialName = lazy.Compile(`^(sshd|nobody|ceph|messagebus|postfix|statd|_apt|_chrony|_rpc|coroqnetd|systemd-.*)$`)

// isEssential reports whether Debian or Proxmox VE needs the account. Debian assigns the IDs below 100 itself.
func (a accountArgs) isEssential(s accountState) bool {
	return s.uid < 100 || essentialName.MatchString(a.Name)
}

// refuseIdentity refuses changes of an existing account that the host would not survive, or that let others log in.
func (a accountArgs) refuseIdentity(s accountState) *module.Refusal {
	switch {
	case !s.exists || a.Ensure == "absent":
	case s.uid == 0 && a.changesIdentity(s), a.isEssential(s) && (a.changesUID(s) || a.changesGroup(s)):
		return &module.Refusal{Saw: "the system depends on this account's IDs and home directory", Fix: "omit the arguments \"uid\", \"group\", \"gid\" and \"home\""}
	case a.changesHome(s) && !a.mayAdoptHome(s):
		return &module.Refusal{Saw: s.home + " belongs to another user, and the account would get that user's SSH keys", Fix: "choose another home directory"}
	}
	return nil
}

// reportOrdinaryID reports system = true for an account that exists with the ID of a person. useradd alone reads that argument.
func (a accountArgs) reportOrdinaryID(t module.Target, s accountState) {
	if a.System && a.UID == nil && a.Ensure != "absent" && s.exists && s.uid >= firstUserID && s.uid <= lastUserID {
		t.Output().Found(finding.Finding{
			Subject: "account " + a.Name, Host: t.Host().Name, State: finding.Overruled, Code: applied.NotInEffect,
			Text: fmt.Sprintf("system = true of the account %s is not in effect, because the account exists with the ID %d", a.Name, s.uid),
			Fix:  "remove the argument, or set uid to a free ID below 1000",
		})
	}
}

func (a accountArgs) refusal(t module.Target, saw, fix string) *module.Refusal {
	return &module.Refusal{Host: t.Host().Name, Gate: "change the account " + a.Name, Saw: saw, Fix: fix}
}

// needFreeID refuses an ID that another user or group will have. holder has it now. coming is the reason for a forecast.
func (a accountArgs) needFreeID(t module.Target, want assignedID, holder string) (coming string, err error) {
	earlier := forecast.BesidesFiles(t).On(t.Host().Name)
	mayFree := false
	for c := range earlier.All() {
		given, _ := forecast.Value[assignedID](c)
		name, _ := forecast.Value[account](c)
		switch {
		case c.Does(forecast.Opaque):
			mayFree = true
		case given.noun == want.noun && given.id == want.id:
			holder, mayFree = given.name, false
		case given.noun == want.noun && given.name == holder, c.Action == module.Delete && string(name) == holder:
			holder = ""
		}
	}
	what := "the " + want.noun + " ID " + want.id
	switch {
	case want.id == "" || holder == "" || holder == want.name:
		return "", nil
	case want.id == "0": // no task takes it from root
	case mayFree || earlier.Awaits(forecast.Opaque) || earlier.AwaitsKind("account"):
		return "an earlier task may free " + what, nil
	}
	return "", a.refusal(t, what+" belongs to the "+want.noun+" "+holder, "choose another ID, or use that "+want.noun)
}

// checkIdentity refuses IDs and a home directory that the account cannot have. coming is the reason for a forecast.
func (a accountArgs) checkIdentity(t module.Target, s accountState) (coming string, err error) {
	var user, group, mount string
	if a.changesUID(s) {
		if user, err = a.needFreeID(t, assignedID{"user", a.Name, idText(a.UID)}, s.facts["uid_holder"]); err != nil {
			return "", err
		}
	}
	if have := s.facts["gid"]; a.GID != nil && have != idText(a.GID) {
		if have != "" {
			return "", a.refusal(t, "the group "+a.primaryGroup()+" has the ID "+have,
				"set gid = "+have+". Alternatively, change the group's ID with groupmod, then update its files with chgrp")
		}
		if group, err = a.needFreeID(t, assignedID{"group", a.primaryGroup(), idText(a.GID)}, s.facts["gid_holder"]); err != nil {
			return "", err
		}
	}
	homeless := !a.createsHome() && s.facts["home"] == "" && (!s.exists || a.Home != "")
	if homeless && len(a.SSHKeys) > 0 && !mayBringFolder(t, s.home) {
		return "", a.refusal(t, "ssh_keys need a home directory, and "+s.home+" would not be created", "let the task create a home directory")
	}
	if home := a.newHome(s); home != "" {
		mount, err = needMount(t, "create the account "+a.Name, home+"/", s.facts["unmounted"])
	}
	return cmp.Or(user, group, mount), err
}

// missingGroups has the primary group first, so that no other group takes its ID.
func (a accountArgs) missingGroups(s accountState) []string {
	groups := strings.Fields(s.facts["missing_groups"])
	if a.primaryGroup() != "" && s.facts["gid"] == "" {
		return append([]string{a.primaryGroup()}, groups...)
	}
	return groups
}

func (a accountArgs) mayCreateGroup(group string) bool {
	return a.CreateGroups || (group == a.primaryGroup() && (a.GID != nil || group == a.Name))
}

func (a accountArgs) groupCreation(host, group string) module.Change {
	c := module.Change{ID: host + "/group " + group, Host: host, Summary: "create the group " + group, Action: module.Create, Intent: newGroup(group)}
	argv := []string{"groupadd", "-f"}
	if a.GID != nil && group == a.primaryGroup() {
		argv = []string{"groupadd", "-g", idText(a.GID)} // -f would choose another ID
		c.After = map[string]any{"gid": *a.GID}
		forecast.Add(&c, assignedID{"group", group, idText(a.GID)})
	}
	if a.System {
		argv = append(argv, "-r")
	}
	c.Apply = func(ctx context.Context, t module.Target) error { return mutate(ctx, t, append(argv, group)...) }
	return c
}

// identityOptions returns the options of useradd or usermod, and notes their values in before and after.
func (a accountArgs) identityOptions(s accountState, before, after map[string]any) (options []string) {
	set := func(field, option string, was, is any) {
		before[field] = was
		after[field] = is
		options = append(options, option, fmt.Sprint(is))
	}
	if a.changesUID(s) {
		set("uid", "-u", s.uid, *a.UID)
	}
	if a.changesGroup(s) {
		set("group", "-g", s.primary, a.primaryGroup())
	} else if s.facts["group"] != "" {
		options = append(options, "-g", a.Name)
	}
	if a.changesHome(s) {
		set("home", "-d", s.oldHome, s.home)
	}
	if s.exists {
		return options
	}
	if a.System {
		after["system"] = true
		options = append(options, "-r")
	}
	if a.newHome(s) == "" {
		after["create_home"] = false
		return append(options, "-M")
	}
	return append(options, "-m")
}

func (a accountArgs) defaultShell() string {
	if a.System {
		return "/usr/sbin/nologin"
	}
	return "/bin/bash"
}

// makeHome creates the directory $1 for the user $2.
const makeHome = makeParents + ` && install -d -m 700 -o "$2" -g "$(id -gn "$2")" -- "$1" && settle "${1%/*}"`

// planHome creates the declared home directory of an existing account.
func (a accountArgs) planHome(host string, s accountState) []module.Change {
	home := a.newHome(s)
	if home == "" || !s.exists {
		return nil
	}
	return []module.Change{{
		ID: host + "/" + home, Host: host, Summary: "create the home directory " + home, Action: module.Create, Intent: forecast.Home(home),
		Apply: func(ctx context.Context, t module.Target) error {
			return fileArgs{Path: home}.change(ctx, t, "make a home directory", makeHome, a.Name)
		},
	}}
}
