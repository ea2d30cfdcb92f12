package admin

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/pvetool"
)

// privileges has for each area those of its auditors, users and admins, and those that only Administrator has.
func privileges(major int) map[string][4]string {
	vm := [4]string{"VM.Audit", "VM.Config.CDROM VM.Config.Cloudinit VM.Console VM.Backup VM.PowerMgmt",
		"VM.Config.Disk VM.Config.CPU VM.Config.Memory VM.Config.Network VM.Config.HWType VM.Config.Options " +
			"VM.Allocate VM.Clone VM.Migrate VM.Snapshot VM.Snapshot.Rollback"}
	if major < 9 {
		vm[2] += " VM.Monitor"
	} else {
		vm[0] += " VM.GuestAgent.Audit"
		vm[1] += " VM.GuestAgent.FileRead VM.GuestAgent.FileSystemMgmt VM.GuestAgent.FileWrite"
		vm[2] += " VM.GuestAgent.Unrestricted VM.Replicate"
	}
	return map[string][4]string{
		"VM":        vm,
		"Sys":       {"Sys.Audit", "", "Sys.Console Sys.Syslog", "Sys.PowerMgmt Sys.Modify Sys.Incoming Sys.AccessNetwork"},
		"Datastore": {"Datastore.Audit", "Datastore.AllocateSpace", "Datastore.Allocate Datastore.AllocateTemplate"},
		"SDN":       {"SDN.Audit", "SDN.Use", "SDN.Allocate"},
		"User":      {"", "", "User.Modify Group.Allocate Realm.AllocateUser", "Realm.Allocate Permissions.Modify"},
		"Pool":      {"Pool.Audit", "Pool.Audit", "Pool.Allocate"},
		"Mapping":   {"Mapping.Audit", "Mapping.Use", "Mapping.Modify"},
	}
}

// builtinRoles are the privileges of the roles that are in no file.
func (c call) builtinRoles() map[string]string {
	roles := map[string]string{"NoAccess": "", "PVETemplateUser": "VM.Audit VM.Clone"}
	for area, levels := range privileges(c.node.Release().Major()) {
		upTo := func(n int) string { return " " + strings.Join(levels[:n], " ") }
		roles["PVEAuditor"] += upTo(1)
		if levels[1] != "" {
			roles["PVE"+area+"User"] = upTo(2)
		}
		roles["PVE"+area+"Admin"] = upTo(3)
		roles["PVEAdmin"] += strings.ReplaceAll(upTo(3), "Mapping.Modify", "")
		roles["Administrator"] += upTo(4)
	}
	return roles
}

// roles are all roles, without the privileges that the version does not know.
func (c call) roles() map[string][]string {
	texts := c.builtinRoles()
	known := splitList(texts["Administrator"])
	for _, e := range c.config["role"] {
		texts[e["roleid"]] = e["privs"]
	}
	roles := map[string][]string{}
	for id, text := range texts {
		roles[id] = slices.DeleteFunc(splitList(text), func(privilege string) bool { return !slices.Contains(known, privilege) })
	}
	return roles
}

func (a access) addRoles() {
	const one = "/access/roles/{roleid}"
	id := matching(`[A-Za-z0-9._-]+`, "invalid format - role name '%s' contains invalid characters")
	a.read("role list", "/access/roles", "roleid privs special", nil, func(c call) (any, error) {
		out, roles := []pvetool.Object{}, c.roles()
		for _, id := range slices.Sorted(maps.Keys(roles)) {
			o := pvetool.Object{"roleid": id, "privs": strings.Join(roles[id], ","), "special": 1}
			if c.config.find("role", id) != nil {
				o["special"] = 0
			}
			out = append(out, o)
		}
		return out, nil
	})
	a.read("", one, "", nil, func(c call) (any, error) {
		granted, ok := c.roles()[c.get("roleid")]
		if !ok {
			return nil, absent("role", c.get("roleid"))
		}
		o := pvetool.Object{}
		for _, privilege := range granted {
			o[privilege] = 1
		}
		return o, nil
	})
	a.write("role add", "create /access/roles roleid", "create role", options{"roleid": id, "privs": {}}, addRole)
	a.write("role modify", "set "+one, "update role", options{"privs": {}, "append": flag}, modifyRole)
	a.write("role delete", "delete "+one, "delete role", nil, func(c call) (any, error) {
		_, err := c.ownRole("deleted")
		c.config.remove("role", "roleid", c.get("roleid"))
		c.config.remove("acl", "roleid", c.get("roleid")) // Proxmox ignores these, and drops them at its next write
		return nil, err
	})
}

func (c call) ownRole(action string) (entry, error) {
	if _, builtin := c.builtinRoles()[c.get("roleid")]; builtin {
		return nil, fmt.Errorf("auto-generated role '%s' cannot be %s", c.get("roleid"), action)
	}
	return c.existing("role")
}

func addRole(c call) (any, error) {
	id := c.get("roleid")
	if strings.HasPrefix(strings.ToUpper(id), "PVE") {
		return nil, pvetool.Invalid("roleid", "cannot use role ID starting with the (case-insensitive) 'PVE' namespace")
	}
	if _, exists := c.roles()[id]; exists {
		return nil, fmt.Errorf("role '%s' already exists", id)
	}
	c.config["role"] = append(c.config["role"], entry{"roleid": id})
	return modifyRole(c)
}

func modifyRole(c call) (any, error) {
	e, err := c.ownRole("modified")
	if err != nil {
		return nil, err
	}
	if !c.Options.Is("append") {
		e["privs"] = ""
	}
	known := c.roles()["Administrator"]
	for _, privilege := range splitList(c.get("privs")) {
		if !slices.Contains(known, privilege) {
			return nil, pvetool.Invalid("privs", "invalid format - invalid privilege '"+privilege+"'")
		}
		e.include("privs", privilege, true)
	}
	return nil, nil
}
