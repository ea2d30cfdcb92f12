package stock

import (
	"bytes"
	"regexp"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// sharedLine is a line such as `arguments "rolling_upgrade" "policy soak" {}`. It is not part of the language: Source replaces it with the
// declarations of those arguments in the named runbook, so that each is written once and every printed runbook is complete.
var sharedLine = lazy.Compile(`(?m)^  arguments "(\w+)" "([\w ]+)" \{\}\n`)

// withShared expands the shared lines. One that names something unknown stays, and makes the runbook invalid.
func withShared(text []byte) []byte {
	return sharedLine.ReplaceAllFunc(text, func(line []byte) []byte {
		labels := sharedLine.FindSubmatch(line)
		origin, err := files.ReadFile(string(labels[1]) + ".hcl")
		if err != nil {
			return line
		}
		var out []byte
		for name := range strings.FieldsSeq(string(labels[2])) {
			const end = "\n  }\n"
			begin := `  argument "` + name + `" {`
			_, rest, _ := bytes.Cut(origin, []byte(begin))
			body, _, found := bytes.Cut(rest, []byte(end))
			if !found {
				return line
			}
			out = append(out, begin+string(body)+end...)
		}
		return out
	})
}

// stepsLine is a line such as `steps_without "rolling_upgrade" "upgrade" {}`. Source replaces it with the steps of the named
// runbook, less the tasks of those modules.
var stepsLine = lazy.Compile(`(?m)^  steps_without "(\w+)" "([\w ]+)" \{\}\n`)

func withSteps(text []byte) []byte {
	return stepsLine.ReplaceAllFunc(text, func(line []byte) []byte {
		labels := stepsLine.FindSubmatch(line)
		origin, err := files.ReadFile(string(labels[1]) + ".hcl")
		first := bytes.Index(origin, []byte("\n  task "))
		if err != nil || first < 0 {
			return line
		}
		steps := bytes.TrimSuffix(origin[first+1:], []byte("}\n"))
		modules := strings.ReplaceAll(string(labels[2]), " ", "|")
		for _, indent := range []string{"  ", "    "} {
			steps = regexp.MustCompile(`(?ms)^`+indent+`task "(`+modules+`)" .*?^`+indent+`\}\n\n?`).ReplaceAll(steps, nil)
		}
		return steps
	})
}

// taskLine is a line such as `task_of "rolling_upgrade" "drain" {}`. Source replaces it with the first task of that module in
// the named runbook.
var taskLine = lazy.Compile(`(?m)^( +)task_of "(\w+)" "(\w+)" \{\}\n`)

func withTasks(text []byte) []byte {
	return taskLine.ReplaceAllFunc(text, func(line []byte) []byte {
		labels := taskLine.FindStringSubmatch(string(line))
		origin, _ := files.ReadFile(labels[2] + ".hcl") // then the task is not found
		begin, end := labels[1]+`task "`+labels[3]+`" `, "\n"+labels[1]+"}\n"
		_, rest, _ := bytes.Cut(origin, []byte("\n"+begin))
		body, _, found := bytes.Cut(rest, []byte(end))
		if !found {
			return line
		}
		return []byte(begin + string(body) + end)
	})
}
