package checks

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// Acceptances have replaced arguments that overrode checks. This file translates such an argument, for the error that
// refuses it, and for a recorded run that was started with it.

// removedFrom are the modules and built-in runbooks that had such arguments.
const removedFrom = `boot_ready ceph_restart ceph_upgrade ceph_upgrade_daemons ceph_upgrade_packages ceph_upgrade_finish downgrade drain
	failover_drill fence_device handover health health_check maintenance major_install major_upgrade node_healthy preflight reboot release
	release_nodes replace_node retire_node rollback rolling_reboot rolling_restart rolling_upgrade upgrade`

// removedArguments gives, for each argument, the names that replace a word of its value. The word takes the place of WORD.
var removedArguments = map[string]string{
	"tolerate":                "offline:WORD reachable:WORD maintenance:WORD",
	"ceph_accept":             "ceph:WORD",
	"allow_failed":            "units:*:WORD units:*:WORD.service",
	"allow_inactive_storages": "storage:*",
	"accept_incidents":        "WORD",
	"decided":                 "next_boot:*:WORD",
	"ignore":                  "WORD:*",
	"ignore_checks":           "WORD:*",
	"ignore_findings":         "WORD:*",
	"ignore_preflight":        "WORD:*",
}

// renamedWords are the words for which that rule gives a wrong name. Some have no equivalent.
var renamedWords = map[string]string{
	"storages": "storage:*", "shares": "storage:*", "space": "disk:* storage_full:*", "clock": "time:*", "clocks": "time:*",
	"kernel": "upgraded:*:kernel", "lxcfs": "upgraded:*:lxcfs", "pve8to9": "upgraded:*:pve8to9", "OSDMAP_FLAGS": "ceph_flags:noout",
	"OSD_FLAGS": "", "OSD_DOWN": "", "MON_DOWN": "", "legacy_keys": "", "false": "",
}

// Replacement returns the problem names that replace the words of an argument. removed is false for any other argument.
// A word has no name if its check must be accepted for one object at a time.
func Replacement(argument string, words []string) (names []string, removed bool) {
	rule, removed := removedArguments[argument]
	for _, word := range words {
		patterns, renamed := renamedWords[word]
		if !renamed {
			patterns = strings.ReplaceAll(rule, "WORD", word)
		}
		if argument == "allow_failed" { // a unit's name may have characters that a problem's name replaces
			patterns = strings.NewReplacer("@", "-", `\`, "-").Replace(patterns)
		}
		names = lists.AppendNew(names, strings.Fields(patterns)...)
	}
	wrong := func(name string) bool { return Validate(name) != nil || strings.HasSuffix(name, ".service.service") }
	return slices.DeleteFunc(names, wrong), removed
}

// DescribeRemoved returns the error text for an argument that owner, a module or runbook, does not declare. It returns ""
// unless acceptances have replaced that argument.
func DescribeRemoved(owner, argument string, words []string) string {
	names, removed := Replacement(argument, words)
	if !removed || !slices.Contains(strings.Fields(removedFrom), owner) {
		return ""
	}
	text := fmt.Sprintf("%q has no argument %q. Remove it, and accept each problem by the name that pxrun status or pxrun plan shows. "+
		"Use --accept NAME, or add to the top level of the site:", owner, argument)
	if len(names) == 0 {
		names = []string{"NAME"}
	}
	for _, name := range names {
		text += fmt.Sprintf("\n  accept %q { reason = \"known problem\" }", name)
	}
	return text
}
