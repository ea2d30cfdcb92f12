package lua

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/commandtext"
	"github.com/pxrun/pxrun/internal/plan/replay"
	lua "github.com/yuin/gopher-lua"
)

// When a script is resumed, package replay decides whether to skip a recorded call, repeat it, or ask the user. That
// package does not know the script API, so this file describes each call to it: where the call acts, whether it is a
// command, and what it returned in the first attempt.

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
