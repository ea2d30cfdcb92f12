package lua

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/commandtext"
	"github.com/pxrun/pxrun/internal/plan/preview"
	"github.com/pxrun/pxrun/internal/plan/replay"
)

// When a script is resumed, package replay must know whether a recorded read may have been affected by a change of the
// same run. This file tells it what each call of the script API reads or changes. That is the call's subject, such as
// "guest/100", "host/pve1" or "host/pve1/motd".
//
// In all functions, name is the API function, such as "host:write". args[0] is the receiver of a method, or the module
// name of a call of task.

// changedSubject returns the host, file, guest or other thing that a call may change.
func changedSubject(name string, args []Value) replay.Subject {
	receiver, found := subjectOf(args)
	switch {
	case name == "notify" || name == "report.save":
		return replay.People
	case strings.HasPrefix(name, "http."):
		return replay.Server
	case !found: // not a method of a host or guest
		return replay.Anything
	case receiver.Guest != 0: // a guest ID
		return replay.Subject(fmt.Sprint("guest/", receiver.Guest))
	case name == "host:read" || name == "host:write": // only the last name, since folders are often links
		return replay.Subject("host/" + receiver.Host + "/" + path.Base(fmt.Sprint(args[1])))
	}
	return replay.Subject("host/" + receiver.Host)
}

// readSubject returns the thing that a call has read, assuming that the call changed nothing. It returns "" for a
// function that is called only for its effect.
func readSubject(name string, args, results []Value) replay.Subject {
	switch source := sourceOf(name); {
	case name == "cluster:guest": // the guest is the result of this call, not its receiver
		return changedSubject(name, results)
	case source == preview.Cluster || source == preview.Server: // any change may show in the cluster's API or over HTTP
		return replay.Anything
	case source == preview.Host || source == preview.Guest:
		if mayReadOtherMachines(name, args) {
			return replay.Anything
		}
		return changedSubject(name, args)
	case name == "guest:config" || name == "guest:snapshots":
		return changedSubject(name, args)
	}
	return ""
}

// mayReadOtherMachines reports whether a method of a host or guest can see changes that were made elsewhere. Any command
// can, and so can the read of a file that hosts share, as in /etc/pve.
func mayReadOtherMachines(name string, args []Value) bool {
	if name == "host:read" {
		return certainty.IsShared(path.Clean(fmt.Sprint(args[1])))
	}
	return isCommand(name)
}

func isCommand(name string) bool {
	return strings.HasSuffix(name, ":run") || strings.HasSuffix(name, ":query")
}

// commandLine is the text of a command that is given as a string or as a list of words.
func commandLine(command Value) string { return strings.Trim(fmt.Sprint(command), "[]") }

// isVolatile reports whether a call runs a command whose output differs each time, such as date. A command task can
// declare this; otherwise the text of the command decides.
func isVolatile(name string, args []Value) bool {
	isCommandTask := name == "task" && args[0] == "command"
	if !isCommandTask {
		return isCommand(name) && len(args) > 1 && commandtext.IsVolatile(commandLine(args[1]))
	}
	options := optionsOf(args)
	if volatile, declared := options["volatile"].(bool); declared {
		return volatile
	}
	return commandtext.IsVolatile(commandLine(options["run"]) + " " + commandLine(options["argv"]))
}

// hasText reports whether a value has a string that is not empty, or anything else that could be confidential.
func hasText(v Value) bool {
	switch v := v.(type) {
	case nil, bool, int, float64:
		return false
	case string:
		return v != ""
	case map[string]Value:
		return slices.ContainsFunc(keysOf(v), func(key string) bool { return hasText(v[key]) })
	}
	return true
}

// writtenFile returns texts that identify the hosts and the path of the file that a call manages, or nil for other calls.
func writtenFile(name string, args []Value) []string {
	if name == "host:write" {
		return appendTexts(appendTexts(nil, args[0]), args[1])
	}
	if name == "task" && slices.Contains([]string{"file", "template", "line"}, fmt.Sprint(args[0])) {
		options := optionsOf(args)
		return appendTexts(appendTexts(nil, options["hosts"]), options["path"])
	}
	return nil
}
