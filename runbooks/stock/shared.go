package stock

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// Several built-in runbooks repeat arguments and tasks of rolling_upgrade. To write them only once, the embedded files
// use four text macros: arguments, steps_without, task_of and settings_of. Source expands the macros before the HCL is
// parsed or printed. The patterns rely on the files' standard indentation.

// sharedLine is a line such as `arguments "rolling_upgrade" "policy soak" {}`. It is not part of the language: Source replaces it with the
// declarations of those arguments in the named runbook, so that each is written once and every printed runbook is complete.
var sharedLine = lazy.Compile(`(?m)^  arguments "(\w+)" "([\w @-]+)" \{\}\n`)

// withShared expands the shared lines. One that names something unknown stays, and makes the runbook invalid.
func withShared(text []byte) []byte {
	return sharedLine.ReplaceAllFunc(text, func(line []byte) []byte {
		labels := sharedLine.FindSubmatch(line)
		origin, err := files.ReadFile(string(labels[1]) + ".hcl")
		if err != nil {
			return line
		}
		var out []byte
		for _, name := range selectArguments(string(labels[2])) {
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
		indent, runbook, module := labels[1], labels[2], labels[3]
		origin, _ := files.ReadFile(runbook + ".hcl") // after an error, the task is not found below
		begin := indent + `task "` + module + `" `
		end := "\n" + indent + "}\n"
		_, rest, _ := bytes.Cut(origin, []byte("\n"+begin))
		body, _, found := bytes.Cut(rest, []byte(end))
		if !found {
			return line
		}
		return []byte(begin + string(body) + end)
	})
}

// settingsTask is a task that ends with a line such as `settings_of "rolling_upgrade" {}`. Source replaces that line with the
// settings by which the same task of the named runbook passes arguments on. It omits the settings that this task has
// itself, and those whose argument this runbook lacks.
var (
	settingsTask   = lazy.Compile(`(?m)^(    task .*\n)((?:      .*\n|\n)*)      settings_of "(\w+)" \{\}\n`)
	passedArgument = lazy.Compile(`(?m)^      (\w+) += (.*\barg\.(\w+).*)$`)
)

func withSettings(text []byte) []byte {
	return settingsTask.ReplaceAllFunc(text, func(task []byte) []byte {
		parts := settingsTask.FindStringSubmatch(string(task))
		header, own := parts[1], parts[2]
		origin, _ := files.ReadFile(parts[3] + ".hcl") // after an error, the task is not found below
		_, rest, _ := strings.Cut(string(origin), header)
		body, _, found := strings.Cut(rest, "\n    }\n")
		if !found {
			return task
		}
		type setting struct{ name, expression string }
		var settings []setting
		width := 0
		for _, match := range passedArgument.FindAllStringSubmatch(body, -1) {
			name, expression, argument := match[1], match[2], match[3]
			declared := bytes.Contains(text, []byte(`  argument "`+argument+`" {`))
			if declared && !strings.Contains(own, "      "+name+" ") {
				settings = append(settings, setting{name, expression})
				width = max(width, len(name))
			}
		}
		out := []byte(header + own)
		for _, s := range settings {
			out = fmt.Appendf(out, "      %-*s = %s\n", width, s.name, s.expression)
		}
		return out
	})
}
