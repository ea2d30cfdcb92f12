package checks

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// Acceptances have replaced arguments that overrode checks. This file translates such an argument, for the error that
// refuses it, and for a recorded run that was started with it.

// removedFrom are the modules and built-in runbooks that had such arguments.
const removedFrom = `boot_ready ceph_restart ceph_upgrade ceph_upgrade_daemons ceph_upgrade_packages ceph_upgrade_finish downgrade drain
	failover_drill fence_device handover health health_check maintenance major_install major_upgrade node_healthy preflight reboot release
	release_nodes replace_node retire_node rollback rolling_reboot rolling_restart rolling_upgrade upgrade`

// UnknownWord stands for a value, or a part of one, that is computed or secret.
const UnknownWord = ""

// removedArgument says which problem names replace the words of an argument's value. Each text lists several names.
// A name with a placeholder, such as NODE, is only a form: the user must complete it.
type removedArgument struct {
	rule       string            // the word takes the place of WORD
	exceptions map[string]string // for the words that the rule gets wrong
	forms      string            // for UnknownWord
}

var ignoredChecks = removedArgument{rule: "WORD:*", exceptions: map[string]string{
	"storages": "storage:*", "shares": "storage:*", "space": "disk:* storage_full:*", "clock": "time:*", "clocks": "time:*",
	"kernel": "upgraded:*:kernel", "lxcfs": "upgraded:*:lxcfs", "pve8to9": "upgraded:*:pve8to9", "count": "count",
	"rtt": "links:NODE:NUMBER:SPEED", "osds": "ceph:OSD_DOWN:osd.ID", "backups": "backup_age:GUEST backups:GUEST",
}}

var removedArguments = map[string]removedArgument{
	"tolerate": {rule: "offline:WORD reachable:WORD maintenance:WORD", forms: "offline:NODE reachable:NODE maintenance:NODE"},
	"ceph_accept": {rule: "ceph:WORD", forms: "ceph:CHECK ceph:CHECK:SUBJECT", exceptions: map[string]string{
		"OSD_DOWN": "ceph:OSD_DOWN:osd.ID", "MON_DOWN": "ceph:MON_DOWN:mon.NODE", "PG_AVAILABILITY": "", "legacy_keys": "",
		"OSDMAP_FLAGS": "ceph_flags:noout", "OSD_FLAGS": "ceph_flags:FLAG:SUBJECT",
	}},
	"allow_failed":            {rule: "units:*:WORD units:*:WORD.service", forms: "units:NODE:UNIT"},
	"allow_inactive_storages": {rule: "storage:*", forms: "storage:STORAGE"},
	"accept_incidents":        {rule: "WORD"},
	"decided":                 {rule: "next_boot:*:WORD", forms: "next_boot:NODE:FINDING"},
	"ignore":                  ignoredChecks,
	"ignore_checks":           ignoredChecks,
	"ignore_findings":         ignoredChecks,
	"ignore_preflight":        ignoredChecks,
}

var (
	placeholder = lazy.Compile(`\b[A-Z]{2,}\b`)
	// bootWarning matches the findings of package boot. No question of a major upgrade has such a name.
	bootWarning = lazy.Compile(`^(?:(?:boot|btrfs|dkms|esp|firewall|fstab|kernel|network|nic|passphrase|sdn|service|ssh|unread):.+|hostname|storage:[^:]+|guest:\d+|mapping:.+)$`)
)

// translation is what replaces one word.
type translation struct {
	names []string
	forms []string
	// isGuess says that the old argument did not know the word, so the names only follow the user's likely intent.
	isGuess bool
}

func translate(argument, word string) translation {
	a := removedArguments[argument]
	exception, isException := a.exceptions[word]
	unread, isUnread := strings.CutPrefix(word, "unread:")
	switch {
	case word == UnknownWord:
		return translation{forms: strings.Fields(a.forms)}
	case isException && placeholder.MatchString(exception):
		return translation{forms: strings.Fields(exception)}
	case isException:
		return translation{names: strings.Fields(exception)}
	case argument == "decided" && isUnread:
		return translation{forms: []string{"read:NODE:" + unread}}
	case argument == "ceph_accept" && strings.HasPrefix(word, "no"): // a flag, such as noout
		return translation{names: validNames("ceph_flags:" + word), isGuess: true}
	case a.rule == ignoredChecks.rule && strings.Contains(word, ":"):
		return guessName(word)
	case a.rule == ignoredChecks.rule && entryOf(word).Accept == ByFullName:
		return translation{forms: entryOf(word).Forms}
	case argument == "allow_failed": // a unit's name may have characters that a problem's name replaces
		word = strings.NewReplacer("@", "-", `\`, "-").Replace(word)
	}
	return translation{names: validNames(strings.ReplaceAll(a.rule, "WORD", word))}
}

// guessName handles the name of a problem or of a boot warning in a list of checks.
func guessName(word string) translation {
	hasSameParts := func(form string) bool { return strings.Count(form, ":") == strings.Count(word, ":") }
	if bootWarning.MatchString(word) && !slices.ContainsFunc(EntryFor(word).Forms, hasSameParts) {
		t := translate("decided", word)
		t.isGuess = true
		return t
	}
	if names := validNames(word); len(names) > 0 || EntryFor(word).Accept == Never {
		return translation{names: names, isGuess: true}
	}
	return translation{forms: EntryFor(word).Forms}
}

func validNames(text string) []string {
	return lists.Filter(strings.Fields(text), func(name string) bool { return Validate(name) == nil && !strings.HasSuffix(name, ".service.service") })
}

// overriding returns the words that override a check. A switch that is off has none.
func overriding(argument string, words []string) []string {
	isOff := func(word string) bool {
		return slices.Contains([]string{"false", "no", "off", "0"}, strings.ToLower(word))
	}
	if argument == "allow_inactive_storages" && slices.ContainsFunc(words, isOff) {
		return nil
	}
	return lists.AppendNew([]string{}, words...)
}

// Replacement returns the problem names that replace the words of an argument. removed is false for any other argument.
// A word has no name if its check must be accepted for one object at a time.
func Replacement(argument string, words []string) (names []string, removed bool) {
	_, removed = removedArguments[argument]
	for _, word := range overriding(argument, words) {
		if t := translate(argument, word); !t.isGuess {
			names = lists.AppendNew(names, t.names...)
		}
	}
	return names, removed
}

// DescribeRemoved returns the error text for an argument that owner, a module or runbook, does not declare. It returns ""
// unless acceptances have replaced that argument.
func DescribeRemoved(owner, argument string, words []string) string {
	if _, removed := removedArguments[argument]; !removed || !slices.Contains(strings.Fields(removedFrom), owner) {
		return ""
	}
	return fmt.Sprintf("%q has no argument %q. Remove it.", owner, argument) + adviseAcceptances(argument, overriding(argument, words))
}

// BootWarningsIn returns the keys of a major upgrade's argument "decided" that acceptances have replaced. Its other keys still
// answer questions. For any other argument, it returns nil.
func BootWarningsIn(owner, argument string, keys []string) []string {
	if argument != "decided" || (owner != "major_upgrade" && owner != "major_check") {
		return nil
	}
	return lists.Filter(keys, bootWarning.MatchString)
}

// DescribeBootWarnings returns the error text for the keys that BootWarningsIn finds, or else "".
func DescribeBootWarnings(owner, argument string, keys []string) string {
	if keys = BootWarningsIn(owner, argument, keys); len(keys) == 0 {
		return ""
	}
	return fmt.Sprintf("The argument %q does not accept boot warnings. Remove %s from it.", argument, strings.Join(keys, ", ")) + adviseAcceptances(argument, keys)
}

// adviseAcceptances accounts for each word. Only a complete name is shown as a block, so every block works when it is pasted.
func adviseAcceptances(argument string, words []string) string {
	var names, lines []string
	for _, word := range words {
		t := translate(argument, word)
		if names = lists.AppendNew(names, t.names...); len(t.names) == 0 {
			lines = append(lines, describeUntranslated(word, t.forms))
		}
	}
	var text strings.Builder
	if len(words) > 0 {
		text.WriteString(" Accept each problem by its name instead, with --accept or with an accept block at the top level of the site:")
	}
	for _, name := range names {
		fmt.Fprintf(&text, "\n  accept %q { reason = \"known problem\" }", name)
	}
	for _, line := range lines {
		text.WriteString("\n" + line)
	}
	return text.String()
}

func describeUntranslated(word string, forms []string) string {
	const shown = "pxrun status or pxrun plan shows"
	subject := fmt.Sprintf("%q", word)
	if word == UnknownWord {
		subject = "a computed value"
	}
	_, noCheck := Lookup(word)
	switch {
	case len(forms) > 0:
		return fmt.Sprintf("For %s, the name has the form %s. Use the full name that %s.", subject, strings.Join(forms, " or "), shown)
	case word == UnknownWord:
		return fmt.Sprintf("For %s, use the names that %s, such as zfs:NODE:POOL.", subject, shown)
	case noCheck == nil && entryOf(word).Accept == Never:
		return fmt.Sprintf("%s has no equivalent, because its problems cannot be accepted. See: pxrun explain %s", subject, word)
	}
	return fmt.Sprintf("%s has no direct equivalent. If a problem still stops the run, use the name that %s.", subject, shown)
}
