package lua

import (
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/commandtext"
	"github.com/pxrun/pxrun/internal/plan/preview"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	lua "github.com/yuin/gopher-lua"
)

// Package replay decides whether a resume skips a recorded call, repeats it, or asks the user. It does not know the script API, so
// this file says which calls are recorded, when two count as the same, and what each reads or changes. That is the call's subject,
// such as "guest/100" or "host/pve1/motd", which shows whether a change of the run may have affected a recorded read.
//
// In all functions, name is the API function, such as "host:write". args[0] is the receiver of a method, or the module name of a
// call of task.

// callTexts flattens a call's function name and arguments into strings. A resume recognizes a recorded call by their
// digest. Timeouts and headers (with their session tokens) are omitted, because they may differ for the same work.
func callTexts(name string, args []Value) []string {
	texts := []string{name}
	// A final table normally holds options. These functions pass it on as data, so all of its keys count.
	takesData := name == "task" || name == "guest:set" || name == "cluster:api"
	for i, arg := range args {
		options, isTable := arg.(map[string]Value)
		if !isTable || i < len(args)-1 || takesData {
			texts = appendTexts(texts, arg)
			continue
		}
		for _, key := range keysOf(options) {
			if key != "timeout" && key != "headers" && options[key] != nil {
				texts = appendTexts(append(texts, key), options[key])
			}
		}
	}
	return texts
}

// appendTexts appends a value with its type and length, so that ({"a"}, "b") and ({"a", "b"}) stay distinct.
func appendTexts(texts []string, v Value) []string {
	switch v := v.(type) {
	case string:
		return append(texts, "text", v)
	case secret.String:
		return append(texts, "text", v.Reveal()) // the digest masks it
	case []string:
		return slices.Concat(texts, []string{"list", strconv.Itoa(len(v))}, v)
	case []Value:
		texts = append(texts, "list", strconv.Itoa(len(v)))
		for _, item := range v {
			texts = appendTexts(texts, item)
		}
		return texts
	case map[string]Value:
		texts = append(texts, "table", strconv.Itoa(len(v)))
		for _, key := range keysOf(v) {
			texts = appendTexts(append(texts, key), v[key])
		}
		return texts
	case guestObject:
		return append(texts, fmt.Sprint("guest ", v.Fields()["id"]))
	case Object:
		return append(texts, v.Class()+" "+v.String())
	case *Function:
		return append(texts, "function")
	}
	return append(texts, fmt.Sprintf("%T %[1]v", v))
}

// leavesScript reports whether a function reads or changes something outside the script, or waits. Such calls are recorded.
func leavesScript(name string) bool {
	prefix, _, _ := strings.Cut(strings.Replace(name, ":", ".", 1), ".")
	switch prefix {
	case "host", "guest", "cluster", "http":
		return prefix != name // host() and cluster() only look up an object
	}
	return slices.Contains([]string{"task", "notify", "report.save", "time.sleep"}, name)
}

// changedSubject returns the host, file, guest or other thing that a call may change.
func changedSubject(name string, args []Value) replay.Subject {
	receiver, found := subjectOf(args)
	switch {
	case name == "notify" || name == "report.save":
		return replay.Notification
	case strings.HasPrefix(name, "http."):
		return replay.Server
	case !found: // not a method of a host or guest
		return replay.Anything
	case receiver.Guest != 0: // a guest ID
		return replay.Subject(fmt.Sprint("guest/", receiver.Guest))
	case name == "host:read" || name == "host:write":
		// The folder is omitted, because links often give one file several paths.
		return replay.Subject("host/" + receiver.Host + "/" + path.Base(fmt.Sprint(args[1])))
	}
	return replay.Subject("host/" + receiver.Host)
}

// readSubject returns the thing that a call has read, assuming that the call changed nothing. It returns "" for a
// function that is called only for its effect.
//
// A read has the same subject as a change of the same thing, so changedSubject builds both. For example, host:read and
// host:write of /etc/motd on pve1 both have the subject "host/pve1/motd".
func readSubject(name string, args, results []Value) replay.Subject {
	if name == "cluster:guest" {
		// cluster:guest(100) reads the guest that it returns, so results[0] takes the place of the receiver.
		return changedSubject(name, results)
	}
	source := sourceOf(name)
	readsAPI := source == preview.Cluster || source == preview.Server // any change may show in the cluster's API or over HTTP
	looksInsideMachine := source == preview.Host || source == preview.Guest
	readsGuestSettings := name == "guest:config" || name == "guest:snapshots"
	switch {
	case readsAPI || (looksInsideMachine && mayReadOtherMachines(name, args)):
		return replay.Anything
	case looksInsideMachine || readsGuestSettings:
		return changedSubject(name, args)
	}
	return ""
}

// clusterFileAliases are Proxmox VE's symbolic links into /etc/pve, and the copy of corosync.conf that it keeps up to date.
var clusterFileAliases = []string{
	"/etc/ceph/ceph.conf", "/etc/cron.d/vzdump", "/etc/ssh/ssh_known_hosts", "/root/.ssh/authorized_keys", "/etc/corosync/corosync.conf",
}

// mayReadOtherMachines reports whether a method of a host or guest can see changes that were made elsewhere. Any command
// can, and so can the read of a file that hosts share, as in /etc/pve.
func mayReadOtherMachines(name string, args []Value) bool {
	if name == "host:read" {
		file := path.Clean(fmt.Sprint(args[1]))
		return certainty.IsShared(file) || slices.Contains(clusterFileAliases, file)
	}
	return isCommand(name)
}

func isCommand(name string) bool {
	return strings.HasSuffix(name, ":run") || strings.HasSuffix(name, ":query")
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

// subjectOf returns the host name or the guest ID of values[0]. found is false if that value is neither a host nor a guest.
func subjectOf(values []Value) (about preview.Subject, found bool) {
	if len(values) == 0 {
		return about, false
	}
	switch v := values[0].(type) {
	case hostObject:
		return preview.Subject{Host: v.Name()}, true
	case guestObject:
		about.Guest, found = v.Fields()["id"].(int)
	}
	return about, found
}

const readsNothing preview.Source = 0

// sourceOf returns the kind of thing that an API function reads.
func sourceOf(function string) preview.Source {
	switch function {
	case "host:run", "host:query", "host:read", "host:facts":
		return preview.Host
	case "guest:run", "guest:query", "cluster:guest":
		return preview.Guest
	}
	switch {
	case strings.HasPrefix(function, "guest:"): // those that change a guest read it first
		return preview.GuestConfig
	case strings.HasPrefix(function, "cluster:"):
		return preview.Cluster
	case strings.HasPrefix(function, "http."):
		return preview.Server
	}
	return readsNothing
}

// describeCall describes a call of the API function name, such as "host:run". args[0] is the receiver of a method, or
// the module of a task. stored is the JSON of the recorded result.
func (s *session) describeCall(l *lua.LState, name string, args []Value, stored string) replay.Description {
	d := replay.Description{
		Function:    name,
		Label:       workLabel(name, args),
		Reads:       readSubject(name, args, nil),
		FirstAnswer: s.answerFromStored(l, args, stored),
		Arguments:   callTexts(name, args),
		Volatile:    isVolatile(name, args),
	}
	d.Machine, d.Host = s.machineOfCall(name, args)
	isCommandTask := name == "task" && slices.Contains([]string{"command", "script", "lua"}, Show(args[0]))
	d.IsCommand = strings.HasSuffix(name, ":run") || isCommandTask
	d.Unchecked = d.IsCommand && optionsOf(args)["check"] == false // a bad exit status raises no error
	// Proxmox VE answers this path from a cache, which shows a change only after a delay.
	d.Cached = name == "cluster:api" && strings.Trim(fmt.Sprint(args[1]), "/") == "cluster/resources"
	output := storedOutput(name, stored)
	d.HasOutput = output != nil && (output["stdout"] != "" || output["stderr"] != "")
	d.ResultIfSuccess = storedAsSuccess(name, stored, output)
	return d
}

// machineOfCall returns what a call acts on. If that is one host or guest, it also returns a label for the user.
func (s *session) machineOfCall(name string, args []Value) (machine replay.Subject, label string) {
	if name == "time.sleep" {
		return "", ""
	}
	target, _ := subjectOf(args)
	if name == "task" {
		target.Host = s.onlyHost(optionsOf(args)["hosts"])
	}
	switch {
	case target.Guest != 0:
		return changedSubject(name, args), fmt.Sprint("guest ", target.Guest)
	case target.Host != "": // the whole host, even if the call only concerns a file
		return replay.Subject("host/" + target.Host), target.Host
	}
	return changedSubject(name, args), ""
}

// storedAsSuccess turns the stored result for a missing file into that for an empty file, and that of a failed command
// into one with the exit status 0. It returns "" for any other result. Package replay tries the script on this
// substitute, to see whether the real result has made the script fail.
func storedAsSuccess(name, stored string, output map[string]any) string {
	storedNil := storedResults{Values: []any{nil}}.text()
	if fileWasMissing := name == "host:read" && stored == storedNil; fileWasMissing {
		return storedResults{Values: []any{""}}.text()
	}
	if commandFailed := output != nil && output["exit"] != 0.0; commandFailed { // numbers from JSON are float64
		success := &storedTable{ID: 1, Pairs: []any{"exit", 0, "stderr", "", "stdout", output["stdout"]}}
		return storedResults{Values: []any{success}}.text()
	}
	return ""
}

// workLabel names a call for the user, such as "host:run apt update" or "task file /etc/motd".
func workLabel(name string, args []Value) string {
	label := name
	if isMethod := strings.Contains(name, ":"); isMethod && len(args) > 1 {
		switch first := args[1].(type) {
		case string:
			label += " " + first
		case []string:
			label += " " + strings.Join(first, " ")
		}
	}
	if name != "task" {
		return label
	}
	label += " " + Show(args[0])
	if options := optionsOf(args); options["sensitive"] != true {
		for _, key := range []string{"name", "path", "run"} {
			if value, isText := options[key].(string); isText {
				label += " " + value
			}
		}
	}
	return label
}

// onlyHost is the host of a task that names exactly one, or "".
func (s *session) onlyHost(hosts Value) string {
	if list, isList := hosts.([]Value); isList && len(list) == 1 {
		hosts = list[0]
	}
	name := Show(hosts)
	if slices.ContainsFunc(s.environment().Hosts, func(h Host) bool { return h.Name() == name }) {
		return name
	}
	return ""
}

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

// commandLine is the text of a command that is given as a string or as a list of words.
func commandLine(command Value) string { return strings.Trim(fmt.Sprint(command), "[]") }

// storedOutput returns the fields of a command's stored result, or nil for any other result. A stored table has its keys
// and values alternating in Pairs.
func storedOutput(name, text string) map[string]any {
	var stored struct {
		Values []storedTable `json:"values"`
	}
	if !strings.HasSuffix(name, ":run") || json.Unmarshal([]byte(text), &stored) != nil || len(stored.Values) != 1 {
		return nil
	}
	fields, pairs := map[string]any{}, stored.Values[0].Pairs
	for i := 1; i < len(pairs); i += 2 {
		fields[fmt.Sprint(pairs[i-1])] = pairs[i]
	}
	return fields
}

// optionsOf returns the table that is the last argument of a call, or nil.
func optionsOf(args []Value) (options map[string]Value) {
	if len(args) > 0 {
		options, _ = args[len(args)-1].(map[string]Value)
	}
	return options
}
