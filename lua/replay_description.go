package lua

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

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
		Function:  name,
		Work:      workLabel(name, args),
		Reads:     readSubject(name, args, nil),
		First:     s.answerFromStored(l, args, stored),
		Machine:   changedSubject(name, args),
		Arguments: callTexts(name, args),
	}
	target, _ := subjectOf(args)
	if name == "task" {
		target.Host = s.onlyHost(optionsOf(args)["hosts"])
	}
	switch {
	case name == "time.sleep":
		d.Machine = "" // a sleep acts on no machine
	case target.Guest != 0:
		d.Host = fmt.Sprint("guest ", target.Guest)
	case target.Host != "":
		d.Host = target.Host
		d.Machine = replay.Subject("host/" + target.Host)
	}
	isCommandTask := name == "task" && slices.Contains([]string{"command", "script"}, Show(args[0]))
	d.Command = strings.HasSuffix(name, ":run") || isCommandTask
	// Proxmox VE answers this path from a cache, which shows a change only after a delay.
	d.Cached = name == "cluster:api" && strings.Trim(fmt.Sprint(args[1]), "/") == "cluster/resources"
	d.Volatile = isVolatile(name, args) // the result contains the time or random numbers
	d.Unchecked = d.Command && optionsOf(args)["check"] == false

	// If a file was missing or a command failed, AsSuccess is the result that a success would have had.
	fileWasMissing := name == "host:read" && stored == (storedResults{Values: []any{nil}}).text()
	if fileWasMissing {
		d.AsSuccess = storedResults{Values: []any{""}}.text()
	}
	if out := storedOutput(name, stored); out != nil {
		d.HasOutput = out["stdout"] != "" || out["stderr"] != ""
		if out["exit"] != 0.0 {
			success := &storedTable{ID: 1, Pairs: []any{"exit", 0, "stderr", "", "stdout", out["stdout"]}}
			d.AsSuccess = storedResults{Values: []any{success}}.text()
		}
	}
	return d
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

// storedOutput gives the fields of a command's stored result; nil for any other result.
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
